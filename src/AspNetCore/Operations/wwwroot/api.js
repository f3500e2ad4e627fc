import { askForToken } from "./dialogs.js";
import { notify } from "./dom.js";

const timeoutMilliseconds = 30_000;
const tokenName = `token ${location.pathname}`;
let signingIn = null;

export const hasToken = () => sessionStorage.getItem(tokenName) !== null;

export function signOut() {
  sessionStorage.removeItem(tokenName);
  location.reload();
}

export const get = (name, parameters = {}, signal = undefined) =>
  send(`${name}?${new URLSearchParams(Object.entries(parameters).filter(([, value]) => value != null))}`, { signal });

export const post = (action, body) => send(action, { method: "POST", body: JSON.stringify(body) });

/** Sends an action, shows its outcome, and refreshes the page. Returns whether the action has succeeded. */
export async function act(action, body, success) {
  try {
    await post(action, body);
    notify(success);
    return true;
  } catch (error) {
    notify(error.message, true);
    return false;
  } finally {
    dispatchEvent(new Event("changed"));
  }
}

async function send(path, options) {
  const token = sessionStorage.getItem(tokenName);
  const response = await fetch(`api/${path}`, {
    ...options,
    signal: AbortSignal.any([AbortSignal.timeout(timeoutMilliseconds), options.signal].filter(Boolean)),
    // With X-Requested-With, cookie authentication answers 401 instead of redirecting to its login page.
    headers: { "Content-Type": "application/json", "X-Requested-With": "XMLHttpRequest", ...token && { Authorization: `Bearer ${token}` } },
  }).catch(() => {
    throw new Error(`The service does not answer.${options.method ? " The change may have been made." : ""}`);
  });
  if (response.ok) return response.json();
  if (response.status === 401 && /^Bearer/i.test(response.headers.get("WWW-Authenticate") ?? "")) {
    // Several requests can fail at once, and share one dialog.
    if (token === sessionStorage.getItem(tokenName)) {
      const entered = await (signingIn ??= askForToken(token !== null).finally(() => { signingIn = null; }));
      if (!entered) throw new Error("You are not signed in.");
      sessionStorage.setItem(tokenName, entered);
    }
    return send(path, options);
  }
  const problem = await response.json().catch(() => ({}));
  const message = response.status === 401 ? "You are not signed in. Reload the page."
    : problem.detail ?? `The service answers with status ${response.status}.`;
  throw Object.assign(new Error(message), { status: response.status });
}
