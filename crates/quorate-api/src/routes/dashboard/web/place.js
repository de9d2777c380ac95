// The place that the URL names, such as `#/jobs?only=paused`, and what the page knows about it.

/** Each view adds itself here: its `title`, and a function `draw` that returns its elements. */
const views = new Map();

/** The view, and the parameters that select its rows. */
const place = () => {
  const [, name, query] = location.hash.match(/^#\/(\w*)\??(.*)$/s) ?? [];
  const params = Object.fromEntries(new URLSearchParams(query));
  return views.has(name) ? { view: name, params } : { view: "overview", params: {} };
};

const queryOf = (params) =>
  String(new URLSearchParams(Object.entries(params).filter(([, value]) => value))).replaceAll("%2F", "/");

const urlOf = (view, params = {}) => `#/${view}?${queryOf(params)}`.replace(/\?$/, "");

/** This view with some parameters changed. */
const urlWith = (changes) => urlOf(place().view, { ...place().params, ...changes });

/** What the node has told the page. */
const known = {
  /** For each part, its latest `data`, the time and the `url` of that, and the `error` if the newest attempt has failed. */
  parts: new Map(),
  /** The URL of the newest attempt. A part that is missing after it belongs to a feature that is off. */
  url: null,
  /** The `RequestError` if that attempt has failed as a whole. */
  error: null,
  isCurrent: true,
  actions: "refused",
};

/** These lists differ from place to place, and come from the node's own copy of the state. */
const LISTS = ["jobs", "locks", "keys", "events"];

const PARTS = ["cluster", "members", "replication", "failover", "health", "merged", "history", ...LISTS];

/** The latest data of the part `name`, unless it is that of another place. */
const dataOf = (name) => {
  const part = known.parts.get(name);
  return LISTS.includes(name) && part?.url !== urlWith({}) ? undefined : part?.data;
};

/** Why the part `name` is missing or old. */
const errorOf = (name) => known.error?.message ?? known.parts.get(name)?.error;

const noteResponse = (url, response) => {
  Object.assign(known, { url, error: null, isCurrent: response.is_current, actions: response.actions });
  for (const name of PARTS) {
    if (name in response) {
      known.parts.set(name, { data: response[name], at: Date.now(), url });
    } else if (name in response.errors) {
      known.parts.set(name, { ...known.parts.get(name), error: response.errors[name] });
    } else {
      known.parts.delete(name);
    }
  }
};

const noteFailure = (url, error) => Object.assign(known, { url, error });

/** Asks for a refresh now. */
const requestRefresh = () => dispatchEvent(new Event("refresh"));
