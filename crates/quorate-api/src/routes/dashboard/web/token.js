// Keeps the API's token for this tab, and hands it to the dashboards of other nodes that the user opens from here.

/** The path of this page. The API may be mounted below one, such as `/cluster`. */
const BASE = location.pathname.replace(/\/+$/, "");

/** Another page of this server may store a `token`, too. */
const TOKEN_NAME = `quorate:${BASE}`;

const storedToken = () => sessionStorage.getItem(TOKEN_NAME);

const storeToken = (token) => sessionStorage.setItem(TOKEN_NAME, token);

/** The node expects UTF-8, and `fetch` throws unless each character of a header is one byte. */
const tokenHeader = (token) =>
  token ? { "quorate-token": String.fromCharCode(...new TextEncoder().encode(token)) } : {};

/** The origin of each tab that this page has opened. The token stays out of URLs, which browsers keep in their history. */
const openedTabs = new WeakMap();

/** A link to the same view on the node of `member`. */
const linkToNode = (member, ...content) => {
  const link = el("a", { href: `//${member.api_address}${location.hash}` }, content);
  link.onclick = (event) => {
    const { href, origin } = event.currentTarget;
    const tab = storedToken() && window.open(href);
    if (!tab) return;
    event.preventDefault();
    openedTabs.set(tab, origin);
  };
  return link;
};

const requestTokenFromOpener = () => window.opener?.postMessage("quorate needs a token", "*");

addEventListener("message", ({ source, origin, data }) => {
  if (data === "quorate needs a token" && openedTabs.get(source) === origin) {
    // Only once, because the user may take that tab elsewhere.
    openedTabs.delete(source);
    source.postMessage({ quorateToken: storedToken() }, origin);
  } else if (source === window.opener && typeof data?.quorateToken === "string" && !storedToken()) {
    storeToken(data.quorateToken);
    location.reload();
  }
});
