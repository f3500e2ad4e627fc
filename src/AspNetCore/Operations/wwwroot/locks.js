import { get } from "./api.js";
import { h, render } from "./dom.js";
import { count, number, timeSpan } from "./format.js";
import { reopen } from "./navigation.js";
import { badge, button, errorBanner, muted, table } from "./widgets.js";

const maxLocks = 500;
const hint = "Exclusive locks that have a holder or waiters, the longest queue first. Equal ids mean the same process. "
  + "To share a lock, another program must use the whole key, including the braces.";

const columns = [
  { title: "Key in Redis", cell: lock => h("b", lock.resource) },
  { title: "Holder", cell: lock => lock.holder ? processOf(lock.holder) : muted("none") },
  { title: "Expires in", isNumber: true, cell: lock => lock.expiresIn ? timeSpan(lock.expiresIn) : "never" },
  { title: "Fencing token", isNumber: true, cell: lock => h("code", lock.fencingToken) },
  { title: "Queue", cell: queueOf },
];

const byQueueAndName = (a, b) => b.waiting - a.waiting || a.resource.localeCompare(b.resource);

// The ids of one process start with the same 32 characters.
const processOf = id => h("code", { title: id }, id.slice(0, 8));

/** Lists the locks that are in use. Finding them scans all keys, so only a request or a failure repeats it. */
export function locks(root, parameters, leaving) {
  const found = new Map();
  const cancellation = new AbortController();
  let started;
  let failure;
  let isRunning = false;
  let isComplete = false;
  return refresh;

  function refresh() {
    if (!started || (failure && !isRunning)) {
      scan();
    }
  }

  async function scan() {
    const signal = AbortSignal.any([leaving, cancellation.signal]);
    // A cursor is not valid on a server that has restarted, so each scan starts at the beginning.
    let cursor;
    found.clear();
    started = new Date();
    isRunning = true;
    try {
      while (!isComplete && found.size < maxLocks) {
        draw();
        const page = await get("locks", { cursor }, signal);
        for (const { status, queue } of page.items) {
          found.set(status.resource, { ...status, queue });
        }
        cursor = page.next;
        isComplete = cursor === null;
        failure = null;
      }
    } catch (error) {
      failure = signal.aborted ? null : error.message;
    }

    isRunning = false;
    draw();
  }

  function draw() {
    if (leaving.aborted) {
      return;
    }

    const items = [...found.values()].sort(byQueueAndName);
    render(root,
      h("h1", "Locks"),
      h("p.muted", hint),
      h("div.toolbar", progress()),
      h("div", failure && errorBanner(failure)),
      table({ items, keyOf: lock => lock.resource, columns, emptyText: isComplete && "No lock is in use." }));
  }

  function progress() {
    const size = found.size === 0 && !isComplete ? "? locks" : count(found.size, "lock");
    const summary = `${size} at ${started.toLocaleTimeString()}.`;
    if (isRunning) {
      return h("div.status",
        h("span", { role: "status" }, summary, " Searching…"),
        button("Cancel", () => cancellation.abort()),
        h("progress", { "aria-label": "Progress" }));
    }

    return h("div.status",
      h("span", { role: "status" }, summary, !isComplete && " The list is incomplete."),
      button("Refresh", reopen));
  }
}

function queueOf({ waiting, queue }) {
  if (waiting === 0) {
    return muted("empty");
  }

  return [badge("warn", `${number(waiting)} waiting`), h("small", queue.map(id => [processOf(id), " "]))];
}
