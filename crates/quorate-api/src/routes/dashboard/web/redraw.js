// Updates the page in place, so that the focus, a selected text and an open list survive each refresh.

/** Gives `parent` the `children`. */
const redraw = (parent, ...children) => {
  const restoreFocus = parent.contains(document.activeElement) ? rememberFocus() : null;
  updateChildren(parent, el("div", {}, children));
  restoreFocus?.();
};

/** Returns a function that focuses the focused element again, or else what is left around it. */
const rememberFocus = () => {
  const focused = document.activeElement;
  const around = ["tr", "section", "main"].map((selector) => focused.closest(selector));
  // The page follows a moving row only for a user who is at it with the keyboard.
  const { top, bottom } = focused.getBoundingClientRect();
  const isWatched = focused.matches(":focus-visible") && bottom > 0 && top < innerHeight;
  return () => {
    if (document.activeElement === focused) return;
    const heirs = around.filter((node) => node?.isConnected).map((node) => node.querySelector("h2, button, a"));
    (focused.isConnected ? focused : heirs.find(Boolean))?.focus({ preventScroll: !isWatched });
  };
};

/** A node with a `data-key` continues the old one with that key, and any other the next old one of its kind. */
const updateChildren = (parent, source) => {
  const identity = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;
  const old = Map.groupBy(parent.childNodes, identity);
  const wanted = [...source.childNodes].map((next) => {
    const kept = old.get(identity(next))?.shift();
    if (kept) updateNode(kept, next);
    return kept ?? next;
  });
  for (const unused of [...old.values()].flat()) unused.remove();
  wanted.forEach((node, n) => {
    if (parent.childNodes[n] !== node) parent.insertBefore(node, parent.childNodes[n] ?? null);
  });
};

const updateNode = (node, next) => {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== next.data) node.data = next.data;
    return;
  }
  for (const name of node.getAttributeNames()) {
    if (!next.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  for (const handler of ["onclick", "oninput", "onsubmit"]) node[handler] = next[handler];
  updateChildren(node, next);
};
