// The overview: the key figures, the nodes, and the jobs and locks that need attention.

const figures = () => {
  const cluster = dataOf("cluster");
  if (!cluster) return null;
  const failover = dataOf("failover");
  const jobs = dataOf("jobs");
  const locks = dataOf("locks");
  const link = (view, params, ...content) => el("a", { href: urlOf(view, params) }, content);
  const group = (view, only, members, label) => members > 0 && note(link(view, { only }, `${number(members)} ${label}`));
  const old = (name) => doubtAbout(name) && note("old data");
  return el("dl", { class: "tiles", "data-key": "figures" },
    tile("Leader", cluster.leader_node?.node_id ?? "none", old("cluster")),
    failover && tile("Primary", failover.primary_node ?? "none", old("failover")),
    tile("Voters reachable", `${cluster.quorum.reachable} of ${cluster.quorum.voters}`, old("cluster")),
    tile("Revision", number(cluster.meta.revision), old("cluster")),
    jobs && tile("Jobs", link("jobs", {}, number(jobs.total)),
      group("jobs", "problem", jobs.groups.problem, "with problems"),
      group("jobs", "paused", jobs.groups.paused, "paused"),
      old("jobs")),
    locks && tile("Locks held", link("locks", {}, number(locks.total)),
      group("locks", "awaited", locks.awaited, "with waiters"),
      old("locks")));
};

/** A card with those of the first rows of a list that `isShown`. Without any, it appears only to report an error. */
const excerpt = (name, title, isShown, drawTable) => {
  const rows = dataOf(name)?.[name].filter(isShown) ?? [];
  if (rows.length === 0 && !known.parts.get(name)?.error) return null;
  const aside = el("a", { href: urlOf(name), class: "push" }, `All ${name}`);
  return card(name, title, () => rows.length > 0 && drawTable(rows), { aside });
};

views.set("overview", {
  title: "Overview",
  draw: () => [
    figures(),
    trends(),
    excerpt("jobs", "Jobs that need attention", (job) => job.urgency !== "well", jobsTable),
    known.parts.has("members") && membersCard(),
    excerpt("locks", "Locks with waiters", (lock) => lock.waiters > 0, locksTable),
    known.parts.has("failover") && failoverCard(),
    known.parts.has("merged") && mastersCard(),
    known.parts.has("health") && checksCard(),
    excerpt("events", "Latest events on this node", () => true, eventsTable),
  ],
});
