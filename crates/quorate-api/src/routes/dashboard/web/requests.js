// Sends requests to the node.

/** A request that didn't succeed. `problem` is the node's response, or `null` if none came from a node. */
class RequestError extends Error {
  constructor(message, problem = null) {
    super(message);
    this.problem = problem;
  }

  get needsToken() {
    return this.problem?.code === "unauthorised";
  }
}

const NOT_A_NODE = "the response is not from a quorate node";

/** Returns the JSON of a successful response, or throws a `RequestError`. */
const request = async (path, { method = "GET", body, token = storedToken(), waitMs = 6000 } = {}) => {
  let response;
  try {
    response = await fetch(BASE + path, {
      method,
      headers: { accept: "application/json", "content-type": "application/json", ...tokenHeader(token) },
      body: JSON.stringify(body),
      redirect: "manual",
      signal: AbortSignal.timeout(waitMs),
    });
  } catch {
    throw new RequestError("the node is not responding");
  }
  // A proxy may respond instead, as with a login page. A node never redirects, and adds `meta` to each response.
  const json = await response.json().catch(() => null);
  if (!json?.meta) throw new RequestError(NOT_A_NODE);
  if (!response.ok) throw new RequestError(json.detail, json);
  return json;
};

/** The path of the job or lock `name`. A browser would resolve `.` and `..`, and nginx may decode a slash. */
const pathOf = (collection, name, command = "") =>
  /^\w[\w.-]*$/.test(name)
    ? `/v1/${collection}/${name}${command}`
    : `/v1/${collection}/-${command}?name=${encodeURIComponent(name)}`;
