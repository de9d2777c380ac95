// Builds the elements of the page. Every string becomes a text node, so nothing from the cluster is read as HTML.

const byId = (id) => document.getElementById(id);

/** Children may be nested in arrays. An attribute or a child that is `undefined`, `null` or `false` is left out. */
const el = (tag, attributes = {}, ...children) => {
  const isPresent = (value) => value !== undefined && value !== null && value !== false;
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (isPresent(value)) node.setAttribute(name, value);
  }
  node.append(...children.flat(Infinity).filter(isPresent));
  return node;
};

/** A `tone` is `good`, `warning`, `bad` or `plain`. */
const chip = (tone, text) => el("span", { class: `chip ${tone}` }, text);

const notice = (tone, ...content) => el("p", { class: `notice ${tone}`, "data-key": "notice" }, content);

const note = (...content) => el("div", { class: "note" }, content);

const sentence = (...content) => el("div", { class: "sentence" }, content);

/** Escapes the characters with which a name could hide its end, or pass for another one. */
const printable = (text) =>
  text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]|^\s|\s$/gu, (found) => `\\u{${found.codePointAt(0).toString(16)}}`);

/** A name that a user has chosen. */
const named = (text) => el("bdi", { class: "name" }, printable(text));

/** A text of the API, in which backquotes mark commands. */
const prose = (text) => text.split("`").map((piece, n) => (n % 2 === 1 ? el("code", {}, piece) : piece));

/** A figure, with a label above it. */
const tile = (label, value, ...below) => el("div", { "data-key": label }, el("dt", {}, label), el("dd", {}, value, below));

/**
 * `columns` maps each heading to a function that makes the cell of an item. A column in which no item has anything is left
 * out. `keyOf` identifies an item across redraws.
 */
const table = (items, keyOf, columns) => {
  const filled = Object.entries(columns)
    .map(([heading, cellOf]) => ({ heading, cells: items.map(cellOf) }))
    .filter(({ cells }) => cells.some(Boolean));
  const cell = (heading, content) =>
    el("td", { "data-key": heading, "data-label": heading, class: !content && "none" }, content || "–");
  const row = (item, n) => el("tr", { "data-key": keyOf(item) }, filled.map(({ heading, cells }) => cell(heading, cells[n])));
  return el("div", { class: "rows", "data-key": "rows" },
    el("table", {},
      el("thead", {}, el("tr", {}, filled.map(({ heading }) => el("th", { scope: "col" }, heading)))),
      el("tbody", {}, items.map(row))));
};
