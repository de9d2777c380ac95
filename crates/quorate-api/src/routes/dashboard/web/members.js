// The overview's cards about nodes: the members, failover, multi-master data and health checks.

const MEMBER_STATES = {
  UNREACHABLE: ["bad", "unreachable"],
  DEGRADED: ["warning", "degraded"],
  JOINING: ["warning", "joining"],
  LEADER: ["good", "leader"],
  ACTIVE: ["good", "active"],
  LEAVING: ["plain", "stopped"],
};

const memberState = (state) => chip(...(MEMBER_STATES[state] ?? ["plain", state.toLowerCase()]));

const isMember = (id) => dataOf("members")?.members.some((member) => member.node_id === id);

const hasProblem = (member) => ["UNREACHABLE", "DEGRADED", "JOINING"].includes(member.state);

/** Members with problems first, then voters, and `n2` before `n10`. */
const byUrgency = (a, b) =>
  hasProblem(b) - hasProblem(a)
  || (b.kind === "voter") - (a.kind === "voter")
  || a.node_id.localeCompare(b.node_id, "en", { numeric: true });

/** What a member gossips about itself, while that is current. */
const tagsOf = (member) => (["UNREACHABLE", "LEAVING"].includes(member.state) ? {} : member.tags);

const FEW_MEMBERS = 10;

const membersCard = () => card("members", "Members", ({ members }) => {
  const showsAll = place().params.members === "all";
  const shown = members.toSorted(byUrgency).slice(0, showsAll ? undefined : FEW_MEMBERS);
  const rows = table(shown, (member) => member.node_id, {
    "Name": memberName,
    "State": (member) => [memberState(member.state), tagsOf(member).failing_checks && note(`failing: ${tagsOf(member).failing_checks}`)],
    "Role": roleOf,
    "Kind": (member) => member.kind,
    "Zone": (member) => member.zone && named(member.zone),
    "Data": lagOf,
    "Last seen": contactWith,
    "Address": (member) => named(`${member.address}:${member.port}`),
    "Actions": (member) => buttons(memberActions(member)),
  });
  const toggle = el("a", { href: urlWith({ members: !showsAll && "all" }) }, showsAll ? "Show fewer" : `Show all ${members.length}`);
  const lagError = !known.error && errorOf("replication");
  return [
    lagError && notice("warning", prose(`The lag of the members couldn't be loaded: ${lagError}`)),
    rows,
    members.length > FEW_MEMBERS && foot(toggle),
  ];
});

const memberName = (member) =>
  member.node_id === ownNode() || !member.api_address ? named(member.node_id) : linkToNode(member, named(member.node_id));

/** This node's own view of failover is newer than gossip. */
const roleOf = (member) => {
  const failover = dataOf("failover");
  const told = tagsOf(member).role;
  if (!failover) return told;
  if (failover.primary_node === member.node_id) return "primary";
  if (failover.secondary_nodes.includes(member.node_id)) return "secondary";
  return told && (told === "standby" ? told : "unready");
};

const lagOf = ({ node_id: id, state }) => {
  const lag = dataOf("replication")?.nodes[id];
  if (!lag) return null;
  // A new leader doesn't know what a dead node has.
  if (state === "UNREACHABLE") return "unknown";
  // A busy replica always lacks the newest entries for a moment.
  const text = lag.lag_seconds < 1 ? "up to date" : `${count(lag.lag_entries, "entry", "entries")} behind`;
  if (errorOf("replication")) return el("span", { class: "soft" }, `was ${text}`);
  const samples = dataOf("history")?.samples ?? [];
  return [text, chart(samples, (sample) => sample.lag_seconds[id], `lag of ${id}`, 1)];
};

const contactWith = ({ node_id: id, last_seen_ms: seen, gossip }) => {
  if (id === ownNode()) return "this node";
  return seen !== null && [`${duration(seen)} ago`, gossip?.rtt_ms ? note(`RTT ${gossip.rtt_ms.toFixed(1)} ms`) : null];
};

const hasLeader = () => Boolean(dataOf("cluster")?.leader_node);

const canBePrimary = (id) => {
  const state = dataOf("members")?.members.find((member) => member.node_id === id)?.state;
  return dataOf("failover")?.secondary_nodes.includes(id) && ["LEADER", "ACTIVE", "DEGRADED"].includes(state);
};

const memberActions = ({ node_id: to, kind, state }) => [
  canBePrimary(to) && {
    label: "Make primary", title: `Make ${to} primary`, word: to, path: "/v1/failover/switchover", body: { to },
  },
  hasLeader() && kind === "voter" && state === "ACTIVE" && {
    label: "Make leader", title: `Make ${to} leader`, word: to, path: "/v1/leader/transfer", body: { to },
  },
];

const failoverCard = () => {
  const failover = dataOf("failover");
  const draw = ({ changes, last_failure: failure }) => [
    failure && el("p", { class: "text" }, `The work of the primary last failed on ${failure.node}, ${when(failure.at_ms)}: ${failure.error}`),
    changes.length === 0 ? paragraph("There has been no primary yet.") : table(changes.slice(-10).reverse(), (change) => change.epoch, {
      "When": (change) => when(change.at_ms),
      "From": (change) => change.from && named(change.from),
      "To": (change) => named(change.to),
      "Reason": (change) => sentence(prose(change.reason)),
      "Without a primary": (change) => change.from && duration(change.without_primary_ms),
    }),
  ];
  return card("failover", "Failover", draw, { aside: failover && buttons(failoverActions(failover)) });
};

const failoverActions = ({ is_paused: isPaused, is_failback_suspended: isSuspended, home_node: home }) => [
  !isPaused && {
    label: "Pause failover", title: "Pause failover", word: "pause", path: "/v1/failover/pause", slot: "pause",
    effect: "No node will replace a failed primary until you resume it.",
  },
  (isPaused || isSuspended) && {
    label: "Resume failover", title: "Resume failover", word: "resume", path: "/v1/failover/resume", slot: isPaused ? "pause" : "resume",
    effect: isSuspended ? `This allows the automatic failback to ${home} again.` : "",
  },
  canBePrimary(home) && { label: `Fail back to ${home}`, title: `Fail back to ${home}`, word: home, path: "/v1/failover/failback" },
];

const mastersCard = () => card("merged", "Multi-master data", ({ masters }) => {
  const shown = masters.filter(({ node, reachable }) => reachable || isMember(node));
  const lag = ({ reachable, lag_writes: writes }) => {
    if (writes === null || (writes === 0 && !reachable)) return "unknown";
    return writes === 0 ? "up to date" : `${count(writes, "write")} behind`;
  };
  return shown.length === 0 ? paragraph("This node is the only master.") : table(shown, (master) => master.node, {
    "Other master": (master) => named(master.node),
    "State": (master) => memberState(master.reachable ? "ACTIVE" : "UNREACHABLE"),
    "Replication from this node": lag,
  });
});

const CHECK_TONES = { healthy: "good", degraded: "warning", unhealthy: "bad" };

const checksCard = () => card("health", "Health checks on this node", ({ components, reasons }) => {
  // The other nodes are components too.
  const names = Object.keys(components).filter((name) => !isMember(name));
  return names.length === 0 ? paragraph("No checks are configured.") : table(names, (name) => name, {
    "Component": named,
    "Status": (name) => chip(CHECK_TONES[components[name]] ?? "plain", components[name]),
    "Reason": (name) => Object.hasOwn(reasons, name) && sentence(reasons[name]),
  });
});
