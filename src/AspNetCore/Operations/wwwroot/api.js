import { askForToken } from "./dialogs.js";
import { refreshNow } from "./navigation.js";
import { notify, withLoadingSign } from "./widgets.js";

const timeoutMilliseconds = 30_000;
const tokenName = `token ${location.pathname}`;
let signingIn = null;

export const hasToken = () => sessionStorage.getItem(tokenName) !== null;

export function signOut() {
  sessionStorage.removeItem(tokenName);
  location.reload();
}

export function get(name, parameters = {}, signal = undefined) {
  const present = Object.entries(parameters).filter(([, value]) => value != null);
  return send(`${name}?${new URLSearchParams(present)}`, { signal });
}

export const post = (action, body) => withLoadingSign(send(action, { method: "POST", body: JSON.stringify(body) }));

/** Sends an action, shows its outcome, and refreshes the page. Returns whether the action has succeeded. */
export function act(action, body, success) {
  return perform(async () => {
    await post(action, body);
    notify(success);
  });
}

/** Runs the steps of an action, shows any error, and refreshes the page. Returns whether all steps have succeeded. */
export async function perform(steps) {
  try {
    await steps();
  } catch (error) {
    notify(error.message, { isError: true });
    // During an outage, the refresh takes so long that an open dialog would cover the error until it is gone.
    refreshNow();
    return false;
  }

  // Until then, the page offers the same action again.
  await refreshNow();
  return true;
}

async function send(path, options) {
  const token = sessionStorage.getItem(tokenName);
  const response = await sendOnce(path, options, token);
  if (response.ok) {
    return response.json();
  }

  if (response.status !== 401) {
    const problem = await response.json().catch(() => ({}));
    throw new Error(explain(response, problem));
  }

  const challenge = response.headers.get("WWW-Authenticate") ?? "";
  if (!/^Bearer/i.test(challenge)) {
    throw new Error("You are not signed in. Reload the page.");
  }

  // The user may have entered another token during the request.
  if (token === sessionStorage.getItem(tokenName)) {
    await signIn();
  }
  return send(path, options);
}

function explain({ status, headers }, { detail }) {
  const lack = "You lack the role or claim that";
  const remedy = "Ask for it, or sign in as another user.";
  const policy = headers.get("Required-Policy");
  if (status === 403 && policy) {
    return `${lack} the policy “${decodeURIComponent(policy)}” requires. ${remedy}`;
  }
  if (status === 403) {
    return detail ?? `${lack} this page requires. ${remedy}`;
  }

  return detail ?? `The service answers with status ${status}.`;
}

async function sendOnce(path, options, token) {
  // With X-Requested-With, cookie authentication answers 401 instead of redirecting to its login page.
  const headers = { "Content-Type": "application/json", "X-Requested-With": "XMLHttpRequest" };
  if (token) {
    headers.Authorization = `Bearer ${token}`;
  }

  const timeout = AbortSignal.timeout(timeoutMilliseconds);
  const signal = options.signal ? AbortSignal.any([timeout, options.signal]) : timeout;
  try {
    return await fetch(`api/${path}`, { ...options, signal, headers });
  } catch {
    const warning = options.method === "POST" ? " The change may have been made." : "";
    throw new Error(`The service does not answer.${warning}`);
  }
}

async function signIn() {
  // Several requests can fail at once, and share one dialog.
  signingIn ??= askForToken({ wasRejected: hasToken() });
  const token = await signingIn;
  signingIn = null;
  if (!token) {
    throw new Error("You are not signed in.");
  }

  sessionStorage.setItem(tokenName, token);
}
