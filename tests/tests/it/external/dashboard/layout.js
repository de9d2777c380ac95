// Lists what a user couldn't read: whatever is wider than the window or its box, and short words that are broken.
(() => {
  const faults = [];
  const width = document.documentElement.clientWidth;
  for (const node of document.body.querySelectorAll("*")) {
    if (!node.checkVisibility() || node.closest("thead, svg")) continue;
    const { left, right } = node.getBoundingClientRect();
    const isClipped = node.clientWidth > 0 && node.scrollWidth > node.clientWidth + 1 && node.tagName !== "INPUT";
    if (left < -1 || right > width + 1 || isClipped) faults.push(`too wide: ${node.tagName} ${node.textContent.slice(0, 40)}`);
  }
  const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    if (texts.currentNode.parentElement.closest("thead")) continue;
    for (const word of texts.currentNode.data.matchAll(/(?<!\S)[a-z0-9]{2,12}(?!\S)/gi)) {
      const range = new Range();
      range.setStart(texts.currentNode, word.index);
      range.setEnd(texts.currentNode, word.index + word[0].length);
      if (new Set([...range.getClientRects()].map((box) => box.top)).size > 1) faults.push(`broken: ${word[0]}`);
    }
  }
  return faults;
})()
