// The top of each view: the header with its tabs, and the health summary or what keeps the page from showing it.

const ownNode = () => dataOf("cluster")?.meta.node;

const header = () => {
  const cluster = dataOf("cluster");
  const tab = (view) =>
    el("a", { href: urlOf(view), "aria-current": view === place().view && "page" }, views.get(view).title);
  return [
    el("h1", {}, cluster?.cluster_name ?? "quorate"),
    el("span", { class: "soft" }, cluster && `as seen by ${ownNode()}, version ${cluster.release.version}`),
    el("span", { class: "soft push" }, cluster && `updated ${when(known.parts.get("cluster").at)}`),
    el("nav", { class: "tabs", "aria-label": "Views" }, ["overview", ...LISTS].map(tab)),
  ];
};

const banner = () => {
  if (known.error?.needsToken) return signIn();
  if (known.error?.problem) return message("bad", "This view couldn't be loaded", [known.error.message]);
  if (known.error) return lostNode();
  if (errorOf("cluster")) return message("bad", "The health summary couldn't be loaded", [errorOf("cluster")]);
  const summary = dataOf("cluster")?.summary;
  if (!summary) return message("plain", "Loading …", []);
  const { level, title, because, next } = summary;
  if (place().view !== "overview") {
    return el("section", { class: `${level} brief` },
      el("strong", {}, title),
      level !== "good" && el("a", { href: urlOf("overview") }, "What to do"));
  }
  const steps = next.map((step) => el("li", {}, prose(step)));
  return message(level, title, because, steps.length > 0 && [el("h2", {}, "What to do"), el("ul", {}, steps)]);
};

const message = (tone, title, sentences, ...below) =>
  el("section", { class: tone }, el("strong", {}, title), sentences.map((text) => el("p", {}, prose(text))), below);

const lostNode = () => {
  const others = dataOf("members")?.members.filter((member) => member.api_address && member.node_id !== ownNode()) ?? [];
  const link = (member) => el("li", {}, linkToNode(member, `Open the dashboard of ${member.node_id}`));
  const title = `${ownNode() ?? "This node"} is not responding`;
  const why = "This page comes from that node, which may be stopped or still starting. The page keeps retrying.";
  return message("bad", title, [why], el("ul", {}, others.slice(0, 10).map(link)));
};

const signIn = () => {
  const input = el("input", { id: "token", type: "password", autocomplete: "off", "aria-label": "Token", autofocus: "" });
  const form = el("form", {}, input, " ", el("button", {}, "Show the cluster"));
  form.onsubmit = (event) => {
    event.preventDefault();
    storeToken(byId("token").value.trim());
    byId("token").value = "";
    requestRefresh();
  };
  const title = storedToken() ? "This node rejected the token" : "This node needs a token";
  return message("warning", title, ["Enter its `api.token` or `api.read_token`."], form);
};
