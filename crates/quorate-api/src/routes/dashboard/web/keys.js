// The view of the keys: the prefixes and keys below a prefix, or the value of one key. It changes nothing.

/** The parameter `name` with the key of `row`. */
const keyParams = (name, row) => ({ [name]: row.key, key_encoding: row.key_encoding !== "utf8" && row.key_encoding });

/** The text of each count that the user has asked for, by its query. Counting takes long, so no refresh repeats it. */
const prefixCounts = new Map();

const countButton = (params, label, title) => {
  const query = queryOf(params);
  const button = el("button", { "aria-label": title }, label);
  button.onclick = async () => {
    const show = (text) => {
      prefixCounts.set(query, text);
      requestRefresh();
    };
    show("counting …");
    try {
      const { keys, bytes } = await request(`/v1/count?${query}`);
      show(`${count(keys, "key")}, ${size(bytes)} (at ${when(Date.now())})`);
    } catch (error) {
      show(`couldn't be counted: ${error.message}`);
    }
  };
  return el("div", { class: "buttons" }, button, el("span", { class: "sentence" }, prefixCounts.get(query)));
};

const lifetimeOf = (item) => {
  if (item.has_session) return "with its session";
  return item.ttl_ms === null ? "never" : `in ${duration(item.ttl_ms)}`;
};

const keysTable = (rows) => table(rows, (row) => `${row.item ? "key" : "prefix"} ${row.key_encoding} ${row.key}`, {
  "Name": (row) => el("a", { href: urlOf("keys", keyParams(row.item ? "key" : "prefix", row)), class: "sentence" },
    el("bdi", {}, printable(row.name), !row.item && "…")),
  "Size": (row) => (row.item ? size(row.item.bytes) : countButton(keyParams("prefix", row), "Count", `Count ${printable(row.name)}`)),
  "Expires": (row) => row.item && lifetimeOf(row.item),
});

/** A link to each prefix of the current place. */
const breadcrumbs = () => {
  const { prefix, key, key_encoding: encoding } = place().params;
  const segments = encoding ? [] : (key ?? prefix ?? "").match(/[^/]*\//g) ?? [];
  const link = (segment, n) => el("a", { href: urlOf("keys", { prefix: segments.slice(0, n + 1).join("") }) }, printable(segment));
  return el("nav", { class: "filters", "aria-label": "Prefixes" }, el("a", { href: urlOf("keys") }, "All keys"), segments.map(link));
};

const keysPager = (list) => {
  const { after } = place().params;
  if (!after && !list?.next) return null;
  return el("nav", { class: "pager", "aria-label": "Pages" },
    pageLink("First", after ? { after: null } : null),
    pageLink("Next", list?.next ? { after: list.next } : null));
};

const drawPrefix = (list) => {
  const { prefix, key_encoding } = place().params;
  if (list.rows.length === 0) return paragraph(prefix ? "No key has this prefix." : "There are no keys.");
  return [
    el("div", { class: "tools", "data-key": "count" }, countButton({ prefix, key_encoding }, "Count all")),
    keysTable(list.rows),
    foot(keysPager(list)),
  ];
};

const drawValue = ({ value }) => {
  if (!value) return paragraph("There is no such key.");
  const { name, item, text, encoding, is_cut: isCut } = value;
  const facts = [
    size(item.bytes),
    item.has_session || item.ttl_ms !== null ? `expires ${lifetimeOf(item)}` : "no TTL",
    `version ${number(item.version)}`,
    `changed at revision ${number(item.mod_revision)}`,
    encoding === "base64" && "shown as base64",
    isCut && "only its beginning is shown",
  ];
  return [
    el("p", { class: "text" }, el("strong", {}, named(name)), note(facts.filter(Boolean).join(", "))),
    el("pre", {}, text),
  ];
};

views.set("keys", {
  title: "Keys",
  draw: () => {
    const search = searchBox("prefix", "Prefix", { key: null, key_encoding: null, after: null });
    const tools = [search, breadcrumbs(), keysPager(dataOf("keys"))];
    return card("keys", "Keys", place().params.key ? drawValue : drawPrefix, { tools });
  },
});
