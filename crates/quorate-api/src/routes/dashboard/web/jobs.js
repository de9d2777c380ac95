// The view of the jobs.

const JOB_STATES = {
  idle: ["plain", "idle"],
  running: ["good", "running"],
  retrying: ["warning", "retrying"],
  gave_up: ["bad", "gave up"],
  paused: ["warning", "paused"],
  not_offered: ["warning", "not offered"],
};

const isContinuous = (job) => job.schedule === "continuous";

const jobsTable = (jobs) => table(jobs, (job) => job.name, {
  "Name": (job) => [named(job.name), job.schedule && note(job.schedule)],
  "State": (job) => [jobState(job), jobNotes(job), jobHistory(job)],
  "Instance": (job) => job.node && el("a", { href: urlOf("jobs", { instance: job.node }) }, named(job.node)),
  "Next run": (job) => !job.is_paused && when(job.run?.retry_ms ?? job.next_ms),
  "Actions": (job) => buttons(jobActions(job)),
});

const jobState = (job) => {
  const [tone, text] = JOB_STATES[job.state] ?? ["plain", job.state];
  return chip(job.problem === null ? tone : "bad", text);
};

const jobNotes = (job) => {
  const error = job.problem ?? job.run?.error ?? job.given_up_run?.error ?? (job.state === "gave_up" && job.history[0]?.error);
  const remarks = [
    job.is_paused && job.state === "running" && "paused once this attempt has ended",
    job.is_run_requested && "run requested",
    job.is_cancel_requested && "cancellation requested",
    job.ignores_commands && "changing hands",
  ];
  return [error && sentence(el("bdi", { class: "error" }, error)), remarks.filter(Boolean).map((remark) => note(remark))];
};

const outcomeOf = (run) => (run.outcome === "failed" && run.is_node_lost ? "interrupted" : run.outcome.replace("_", " "));

const jobHistory = ({ history: runs }) => {
  if (runs.length === 0) return null;
  const line = (run) => [
    `${when(run.began_ms || run.due_ms)}: ${outcomeOf(run)}${run.node && ` on ${run.node}`}`,
    run.is_manual && "run manually",
    run.attempts > 1 && count(run.attempts, "attempt"),
    run.missed > 0 && `${run.missed} missed before`,
    run.error && (run.outcome === "succeeded" ? `an earlier one ended with: ${run.error}` : run.error),
  ].filter(Boolean).join(", ");
  return el("details", {},
    el("summary", {}, `History: ${outcomeOf(runs[0])}, ${when(runs[0].ended_ms)}`),
    el("ol", {}, runs.map((run) => el("li", {}, line(run)))));
};

const jobActions = (job) => {
  const name = printable(job.name);
  const action = (word, label, title, more) => ({ word, label, title, path: pathOf("jobs", job.name, `/${word}`), ...more });
  // The job's holder carries these out, and there may be none.
  const order = (word, label, title, more) => action(word, label, title, { done: "requested", ...more });
  // Continuous work has no extra runs, and doesn't start during a pause.
  const mayStart = !isContinuous(job) || (job.state !== "running" && !job.is_paused);
  const stop = isContinuous(job)
    ? order("cancel", "Restart", `Restart the job ${name}`, { word: "restart" })
    : order("cancel", "Cancel run", `Cancel the run of ${name}`);
  return [
    job.is_paused
      ? action("resume", "Resume", `Resume the job ${name}`, { slot: "pause" })
      : action("pause", "Pause", `Pause the job ${name}`, { slot: "pause" }),
    mayStart && job.given_up_run && order("retry", "Retry", `Retry the given-up run of ${name}`),
    mayStart && order("run", "Run now", `Run the job ${name} now`),
    job.run && !job.is_cancel_requested && !(isContinuous(job) && job.state !== "running") && stop,
    job.node === null && ["not_offered", "paused"].includes(job.state)
      && action("forget", "Forget", `Forget the job ${name}`, {
        path: pathOf("jobs", job.name), method: "DELETE", effect: "This deletes its history, and takes 10 s.",
      }),
  ];
};

const JOB_GROUPS = [["problem", "With problems"], ["paused", "Paused"], ["running", "Running"], ["idle", "Idle"]];

const jobFilters = (list) => filters("only", [
  ["", `All ${number(list.total)}`],
  ...JOB_GROUPS.map(([group, label]) => [group, `${label} ${number(list.groups[group] ?? 0)}`]),
]);

const instanceFilters = ({ instances }) => {
  const chosen = place().params.instance;
  const counts = new Map(Object.entries(instances));
  if (chosen && !counts.has(chosen)) counts.set(chosen, 0);
  if (counts.size === 0) return null;
  const choices = [...counts].map(([instance, jobs]) => [instance, [named(instance), `: ${number(jobs)}`]]);
  const summary = `Jobs per instance${chosen ? `: only ${printable(chosen)}` : ""}`;
  return el("details", { class: "text", "data-key": "instances" },
    el("summary", { class: "soft" }, summary),
    filters("instance", [["", "All instances"], ...choices]));
};

views.set("jobs", {
  title: "Jobs",
  draw: () => {
    const list = dataOf("jobs");
    const tools = [searchBox("q", "Search names, instances, errors"), list && jobFilters(list), pager(list)];
    const draw = ({ jobs, total }) => [
      instanceFilters(list),
      jobs.length > 0 ? jobsTable(jobs) : paragraph(total > 0 ? "No job matches." : "There are no jobs."),
      foot(pager(list)),
    ];
    return card("jobs", "Jobs", draw, { tools });
  },
});
