// The view of the locks.

const locksTable = (locks) => table(locks, (lock) => lock.name, {
  "Name": (lock) => named(lock.name),
  "Held by": (lock) => named(lock.owner),
  "Token": (lock) => String(lock.fencing_token),
  "Expires in": (lock) => duration(lock.expires_in_ms),
  "Waiting": waitersOf,
  "Actions": (lock) => buttons([releaseAction(lock)]),
});

const FEW_WAITERS = 3;

const waitersOf = ({ waiters, waiting }) => {
  if (waiters === 0) return null;
  const line = (owner) => el("div", {}, named(owner));
  const unnamed = waiters - waiting.length;
  return [
    chip("warning", `${number(waiters)} waiting`),
    waiting.slice(0, FEW_WAITERS).map(line),
    waiters > FEW_WAITERS && el("details", {},
      el("summary", {}, `${number(waiters - FEW_WAITERS)} more`),
      waiting.slice(FEW_WAITERS).map(line),
      unnamed > 0 && `and ${number(unnamed)} more`),
  ];
};

const releaseAction = (lock) => ({
  label: "Release",
  title: `Release the lock ${printable(lock.name)}`,
  effect: `It is held by ${printable(lock.owner)}. If that process still runs, it notices only at its next renewal, and its work `
    + "may overlap with that of the next holder.",
  word: "release",
  path: pathOf("locks", lock.name, "/break"),
  body: { fencing_token: lock.fencing_token },
});

views.set("locks", {
  title: "Locks",
  draw: () => {
    const list = dataOf("locks");
    const groups = list && filters("only", [["", `All ${number(list.total)}`], ["awaited", `With waiters ${number(list.awaited)}`]]);
    const tools = [searchBox("q", "Search names, holders, waiters"), groups, pager(list)];
    const draw = ({ locks, total }) => [
      locks.length > 0 ? locksTable(locks) : paragraph(total > 0 ? "No lock matches." : "No lock is held."),
      foot(pager(list)),
    ];
    return card("locks", "Locks", draw, { tools });
  },
});
