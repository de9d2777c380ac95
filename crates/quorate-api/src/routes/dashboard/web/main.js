// Loads and draws the current view: when the URL changes, after an action, and every few seconds while the tab is visible.

const REFRESH_MS = 3000;

const draw = () => {
  const { title, draw: drawView } = views.get(place().view);
  document.title = `${title} – ${dataOf("cluster")?.cluster_name ?? "quorate"}`;
  redraw(document.querySelector("header"), header());
  redraw(byId("banner"), banner());
  redraw(byId("view"), !known.error?.needsToken && drawView());
};

let refreshTimer;
let newestRefresh = 0;

const refresh = async () => {
  clearTimeout(refreshTimer);
  const thisRefresh = ++newestRefresh;
  const url = urlWith({});
  const { view, params } = place();
  const response = await request(`/v1/dashboard?${queryOf({ ...params, view })}`).catch((error) => error);
  // A response for an earlier place is of no use, and the refresh that is under way sets the timer.
  if (thisRefresh !== newestRefresh) return;
  if (response instanceof RequestError) noteFailure(url, response);
  else noteResponse(url, response);
  if (known.error?.needsToken && !storedToken()) requestTokenFromOpener();
  // The node logs each request with a rejected token.
  if (!document.hidden && !known.error?.needsToken) refreshTimer = setTimeout(refresh, REFRESH_MS);
  draw();
};

let shownView = place().view;

/** Within a view, the old rows stay, dimmed, until the new ones arrive, so that the filters and the pager keep the focus. */
const navigate = async () => {
  clearTimeout(searchTimer);
  const { view } = place();
  if (view !== shownView) draw();
  else byId("view").querySelector("section")?.setAttribute("aria-busy", "true");
  shownView = view;
  for (const input of document.querySelectorAll("[type=search]")) input.value = typedFor(input.name);
  await refresh();
  if (view !== "overview") scrollTo(0, 0);
};

addEventListener("hashchange", navigate);
addEventListener("refresh", refresh);
document.addEventListener("visibilitychange", () => document.hidden || refresh());
draw();
refresh();
