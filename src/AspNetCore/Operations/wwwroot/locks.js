import { get } from "./api.js";
import { badge, button, h, render, table } from "./dom.js";
import { count, duration, number, seconds } from "./format.js";

const maxLocks = 500;

const byQueueAndName = ({ status: a }, { status: b }) => b.waiting - a.waiting || a.resource.localeCompare(b.resource);

// The ids of one process start with the same 32 characters.
const processOf = id => h("code", { title: id }, id.slice(0, 8));

/** Lists the locks that are in use. Finding them scans all keys, so the view refreshes only on request. */
export function locks(root, parameters, leaving) {
  const [found, cancellation] = [new Map(), new AbortController()];
  let cursor, failure, started;
  let isRunning = true;

  function draw() {
    if (leaving.aborted) return;
    render(root, h("h1", "Locks"),
      h("p.muted", "Exclusive locks that have a holder or waiters, the longest queue first. Equal ids mean the same process."),
      h("div.toolbar", h("div.status",
        h("span", { role: "status" }, `${count(found.size, "lock")} at ${started.toLocaleTimeString()}`,
          isRunning ? ". Searching…" : cursor === null ? "." : ". The list is incomplete."),
        isRunning ? button("Cancel", () => cancellation.abort()) : button("Refresh", () => dispatchEvent(new Event("reopen"))),
        isRunning && h("progress", { "aria-label": "Progress" }))),
      h("div", failure && h("p.banner.bad", failure)),
      table(["Lock", "Holder", "#Expires in", "#Fencing token", "Queue"],
        [...found.values()].sort(byQueueAndName).map(({ status, queue }) => [
          status.resource, h("b", status.resource), status.holder ? processOf(status.holder) : h("span.muted", "none"),
          status.expiresIn ? duration(seconds(status.expiresIn)) : "never", h("code", status.fencingToken),
          status.waiting === 0 ? h("span.muted", "empty")
            : [badge("warn", `${number(status.waiting)} waiting`), h("small", queue.map(id => [processOf(id), " "]))]]),
        cursor === null && "No lock is in use."));
  }

  async function scan() {
    const signal = AbortSignal.any([leaving, cancellation.signal]);
    try {
      while (cursor !== null && found.size < maxLocks) {
        draw();
        const page = await get("locks", { cursor }, signal);
        page.items.forEach(lock => found.set(lock.status.resource, lock));
        cursor = page.next;
      }
    } catch (error) {
      failure = signal.aborted ? null : error.message;
    }
    isRunning = false;
    draw();
  }

  return () => {
    if (started) return;
    started = new Date();
    scan();
  };
}
