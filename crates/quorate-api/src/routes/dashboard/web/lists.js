// What the lists share: a card that says when its data is old, a search box, filters and pages.

/** A card for the part `name`. `draw` gets its data, and `tools` stay even while there is none. */
const card = (name, title, draw, { aside, tools } = {}) => {
  const data = dataOf(name);
  const doubt = doubtAbout(name);
  return el("section", { "data-key": title, class: doubt && "old" },
    el("div", { class: "heading", "data-key": "heading" }, el("h2", { tabindex: -1 }, title), aside),
    tools && el("div", { class: "tools", "data-key": "tools" }, tools),
    doubt && notice("warning", prose(doubt)),
    data ? draw(data) : !doubt && paragraph(known.url === urlWith({}) ? NO_STATE : "Loading …"));
};

const NO_STATE = "This node has no copy of the shared state, because it is a witness or `state.enabled` is off.";

const doubtAbout = (name) => {
  const error = errorOf(name)?.replace(/\.$/, "");
  const hasData = dataOf(name) !== undefined;
  if (error && hasData) return `Old data from ${when(known.parts.get(name).at)}. It couldn't be refreshed: ${error}.`;
  if (error) return `This couldn't be loaded: ${error}.`;
  const isOwnCopy = ["jobs", "locks", "keys"].includes(name);
  if (hasData && isOwnCopy && !known.isCurrent) return "This may be old data, because this node doesn't keep up with a leader.";
  return null;
};

const paragraph = (text) => el("p", { class: "text soft" }, prose(text));

/** Sets the parameter `name` as the user types, and returns to the first page. `reset` names other parameters to clear. */
const searchBox = (name, label, reset = {}) => {
  const input = el("input", {
    type: "search", name, placeholder: label, "aria-label": label, value: typedFor(name),
    autocomplete: "off", autocapitalize: "none", autocorrect: "off", spellcheck: "false",
  });
  input.oninput = ({ target }) => {
    clearTimeout(searchTimer);
    const { view } = place();
    searchTimer = setTimeout(() => {
      if (place().view !== view) return;
      history.replaceState(null, "", urlWith({ [name]: target.value, page: null, ...reset }));
      target.closest("section")?.setAttribute("aria-busy", "true");
      requestRefresh();
    }, TYPING_PAUSE_MS);
  };
  const form = el("form", { role: "search" }, input);
  form.onsubmit = (event) => event.preventDefault();
  return form;
};

/** A binary prefix can't be typed. */
const typedFor = (name) => (place().params.key_encoding ? "" : place().params[name] ?? "");

let searchTimer;
const TYPING_PAUSE_MS = 150;

/** One link for each `[value, label]` of the parameter `name`. */
const filters = (name, choices) => {
  const current = place().params[name] ?? "";
  const link = ([value, label]) =>
    el("a", { href: urlWith({ [name]: value, page: null }), "aria-current": value === current && "true", "data-key": value }, label);
  return el("div", { class: "filters", "data-key": name }, choices.map(link));
};

/** A link that keeps its place, and so the focus, while there is no page to go to. */
const pageLink = (label, changes) =>
  el("a", { href: urlWith(changes ?? {}), "aria-disabled": !changes && "true", "data-key": label }, label);

const pager = (list) => {
  if (!list || list.pages === 1) return null;
  const { page, pages, matching } = list;
  return el("nav", { class: "pager", "aria-label": "Pages" },
    pageLink("Previous", page > 1 ? { page: page - 1 } : null),
    el("span", { class: "soft" }, `Page ${number(page)} of ${number(pages)}, ${count(matching, "row")}`),
    pageLink("Next", page < pages ? { page: page + 1 } : null));
};

const foot = (content) => content && el("div", { class: "tools foot", "data-key": "foot" }, content);
