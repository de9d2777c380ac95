// The buttons of actions, their confirmation, and their result.
//
// An action has a `label` for its button, a `title` that names its target, the `word` that confirms it, and its `path`. It may
// have an `effect` to warn of, a `body`, a `method`, a text for when it is `done`, and the `slot` of the button that it replaces.

/** The buttons for those of `actions` that aren't falsy, if they could work. */
const buttons = (actions) => {
  const offered = actions.filter(Boolean);
  if (offered.length === 0 || known.actions === "refused" || known.error) return null;
  return el("div", { class: "buttons" }, offered.map(actionButton));
};

const actionButton = (action) => {
  const button = el("button", { "data-key": action.slot ?? action.label, "aria-label": action.title }, action.label);
  button.onclick = () => askToConfirm(action);
  return button;
};

const dialog = document.querySelector("dialog");

/** The action in the dialog, and whether it has been sent. */
let confirming = null;

const askToConfirm = (action) => {
  confirming = { action, isSent: false };
  // The button may be gone by then.
  dialog.onclose = rememberFocus();
  byId("action-title").textContent = `${action.title}?`;
  byId("action-effect").textContent = action.effect ?? "";
  byId("action-prompt").textContent = `Type ${action.word} to confirm`;
  byId("action-token-label").hidden = known.actions === "allowed";
  dialog.querySelector("form").reset();
  showInDialog("");
  dialog.showModal();
};

const showInDialog = (error) => {
  byId("action-error").textContent = error;
  byId("action-confirm").textContent = confirming.isSent ? "In progress …" : "Confirm";
  byId("action-confirm").ariaDisabled = confirming.isSent ? "true" : null;
};

const showResult = (tone, text) => {
  const dismiss = el("button", {}, "Dismiss");
  dismiss.onclick = () => redraw(byId("result"));
  redraw(byId("result"), notice(tone, el("span", {}, prose(text)), dismiss));
};

byId("action-close").onclick = () => dialog.close();

dialog.querySelector("form").onsubmit = async (event) => {
  event.preventDefault();
  const attempt = confirming;
  if (attempt.isSent) return;
  const { word } = attempt.action;
  if (byId("action-word").value.trim().toLowerCase() !== word.toLowerCase()) {
    return showInDialog(`Nothing was sent. Type ${word} to confirm.`);
  }
  attempt.isSent = true;
  showInDialog("");
  redraw(byId("result"));
  const token = byId("action-token-label").hidden ? storedToken() : byId("action-token").value.trim();
  try {
    await send(attempt.action, token);
    storeToken(token);
    conclude(attempt, "good", `${attempt.action.title}: ${attempt.action.done ?? "done"}.`);
  } catch (error) {
    fail(attempt, error);
  }
  requestRefresh();
};

const send = ({ path, method = "POST", body = {} }, token) =>
  request(path, { method, body: method === "POST" ? body : undefined, token, waitMs: ACTION_WAIT_MS });

/** Longer than a node lets a switchover take. */
const ACTION_WAIT_MS = 120_000;

const isInDialog = (attempt) => attempt === confirming && dialog.open;

const conclude = (attempt, tone, text) => {
  if (isInDialog(attempt)) dialog.close();
  showResult(tone, text);
};

/** The dialog stays open only after a certain failure, because only then is it safe to try again. */
const fail = (attempt, error) => {
  const { title } = attempt.action;
  if (error.problem?.outcome !== "failed") {
    return conclude(attempt, "warning", `${title}: the outcome is unknown, so check before you repeat it (${error.message}).`);
  }
  const why = error.needsToken ? "this is not the node's api.token" : error.message;
  if (!isInDialog(attempt)) return conclude(attempt, "bad", `${title} failed: ${why}`);
  attempt.isSent = false;
  if (error.needsToken) byId("action-token-label").hidden = false;
  showInDialog(`Failed: ${why}`);
};
