import { get, post } from "./api.js";
import { confirmed } from "./dialogs.js";
import { button, h, linkTo, notify, render, table } from "./dom.js";
import { badgeOf, payloadOf, showEvent, typeOf } from "./event.js";
import { count, number, sum, time } from "./format.js";

const pageSize = 50;
// In the order in which a search reads them: problems first, and the long history last.
const states = new Map([
  ["dead", ["Dead", "A group has given up on these events. Fix the cause, and then requeue them."]],
  ["pending", ["Pending", "A group is handling these events, or retries them after an error."]],
  ["scheduled", ["Scheduled", "These events enter their stream when they are due."]],
  ["waiting", ["Waiting", "These events have not been delivered to their group yet."]],
  ["done", ["Done", "A group has handled or skipped these events, or given up on them."]],
]);

/** Returns the streams and groups to query for the events in a state, optionally only for one stream or group. */
export function sourcesOf(overview, state, { stream, group } = {}) {
  return overview.streams.filter(({ name, error }) => !error && (!stream || name === stream)).flatMap(({ name, groups, ...sizes }) => {
    if (state === "dead") return [{ state, stream: name, group, size: sizes.dead }];
    if (state === "scheduled") return [{ state, stream: name, size: sizes.scheduled }];
    if (groups.length === 0) return state === "waiting" ? [{ state, stream: name, size: sizes.length }] : [];
    return groups.filter(status => !group || status.group === group).map(({ lag, pending, ...status }) => ({
      state, stream: name, group: status.group,
      size: state === "pending" ? pending : state === "waiting" ? lag ?? sizes.length : Math.max(0, sizes.length - lag - pending),
    }));
  });
}

/** Lists the events in one state, or searches all states. Each request reads a little, so a search can stop at any time. */
export function events(root, parameters, leaving) {
  const { stream, group, search } = parameters;
  const selected = states.has(parameters.state) ? parameters.state : search ? null : "dead";
  const rows = new Map();
  let overview, sources, total, failure;
  let examined = 0;
  // The running search or action, with its description and the means to cancel it.
  let work = null;
  const selectedSources = state => sourcesOf(overview, state, parameters);

  async function run(text, steps) {
    const cancellation = new AbortController();
    const signal = AbortSignal.any([leaving, cancellation.signal]);
    [work, failure] = [{ text, cancel: () => cancellation.abort() }, null];
    draw();
    await steps(signal).catch(error => { failure = signal.aborted ? null : error.message; });
    work = null;
    draw();
  }

  const read = () => run(null, async signal => {
    for (const limit = rows.size + pageSize; sources.length > 0 && rows.size < limit; draw()) {
      const [{ size, ...source }] = sources;
      const page = await get("events", { ...source, search }, signal);
      for (const item of page.items) {
        const row = { ...item, state: source.state, stream: source.stream, group: item.group ?? source.group };
        // The entry of a dead letter stays in its stream, where it would look as if it had been handled.
        const isDead = [...rows.values()].some(dead => dead.stream === row.stream && dead.group === row.group
          && dead.entryId === row.id.split("@")[0] && dead.id.split("@")[1] === row.id.split("@")[1]);
        if (!isDead) rows.set(JSON.stringify([row.state, row.stream, row.group, row.id]), row);
      }
      examined += page.examined;
      if (page.next) sources[0].cursor = page.next;
      else sources.shift();
    }
  });

  async function changeAll(action, verb, outcome, consequence, tone) {
    let streams;
    try {
      // The action affects only the dead letters that are counted here, not those that arrive later.
      streams = await Promise.all(selectedSources("dead")
        .map(async ({ stream }) => ({ stream, ...await get("dead-letters", { stream }) })));
    } catch (error) {
      return notify(error.message, true);
    }
    streams = streams.filter(source => source.count > 0);
    const which = [search || group ? "all dead letters" : count(sum(streams, source => source.count), "dead letter"),
      group && `of the group ${group}`, search && `that match “${search}”`].filter(Boolean).join(" ");
    const names = streams.map(source => source.stream).join(", ");
    const details = `${consequence} Dead letters that arrive from now on are not affected. Streams: ${names}.`;
    if (!await confirmed(`${verb} ${which}?`, details, verb, tone)) return;
    let changed = 0;
    await run(`${outcome} 0 so far`, async signal => {
      for (const source of streams) {
        // Cancelling waits for the current request. Otherwise, the dead letters that it changes would not be counted.
        for (let cursor; cursor !== null && !signal.aborted; draw()) {
          const batch = await post(`dead-letters/${action}`, { stream: source.stream, until: source.until, group, search, cursor });
          [changed, cursor] = [changed + batch.count, batch.next];
          work.text = `${outcome} ${number(changed)} so far`;
        }
      }
    });
    notify(`${outcome} ${count(changed, "dead letter")}. ${failure ?? ""}`, failure !== null);
    if (!leaving.aborted) dispatchEvent(new Event("reopen"));
  }

  function rowOf([key, row]) {
    const remove = () => {
      rows.delete(key);
      draw();
      document.querySelector("main").focus();
    };
    return [key, [button(typeOf(row), () => showEvent(row, overview, remove), { tone: "link", subject: row.id }),
      h("small", [row.stream, row.group].filter(Boolean).join(" → "))],
    badgeOf(row), [row.error && h("span.line.error", row.error), payloadOf(row)], time(row.at)];
  }

  function status() {
    const progress = search ? `${count(rows.size, "result")} in ${count(examined, "event")}` : `${count(rows.size, "event")} shown`;
    const [text, control] = work
      ? [work.text ?? `${progress} of about ${number(Math.max(total, examined))}…`, button("Cancel", work.cancel)]
      : sources.length > 0 ? [`${progress}. There are more to read.`, button(search ? "Continue search" : "Show more", read)]
      : [`${progress}.${search ? " The search is complete." : ""}`, button("Refresh", () => dispatchEvent(new Event("reopen")))];
    return h("div.status", h("span", { role: "status", "aria-busy": String(work !== null) }, text), control,
      work && h("progress", { "aria-label": "Progress", max: Math.max(total, 1), value: work.text ? null : examined }));
  }

  function draw() {
    if (leaving.aborted) return;
    const tab = (state, title, size) => h("a",
      { href: linkTo("events", { ...parameters, state }), "aria-current": state === selected && "true" },
      title, size != null && h("span.muted", number(size)));
    const onchange = event => { location.hash = linkTo("events", { state: selected, search, stream: event.target.value }); };
    const mayChangeAll = overview.mayAct && !work && [...rows.values()].some(row => row.state === "dead");
    render(root,
      h("h1", search ? `Events that match “${search}”` : "Events"),
      h("div.toolbar",
        h("nav.tabs", { "aria-label": "States" }, search && tab(null, "All"),
          [...states].map(([state, [title]]) => tab(state, title, search ? null : sum(selectedSources(state), source => source.size)))),
        h("select", { "aria-label": "Stream", onchange }, h("option", { value: "" }, "All streams"),
          overview.streams.map(({ name }) => h("option", { value: name, selected: name === stream }, name))),
        group && h("a", { href: linkTo("events", { ...parameters, group: null }) }, `Show all groups, not only ${group}`)),
      h("p.muted", states.get(selected)?.[1] ?? "An event appears once for each group that receives it. Open it for details."),
      h("div.toolbar", status(), h("div.actions", mayChangeAll && [
        button("Requeue all dead", () => changeAll("requeue-all", "Requeue", "Requeued", "Their groups handle them again.", "primary")),
        button("Delete all dead", () => changeAll("delete-all", "Delete", "Deleted", "You cannot undo this."), { tone: "danger" })])),
      h("div", [failure, ...overview.streams.filter(({ name, error }) => error && (!stream || name === stream))
        .map(({ name, error }) => `The stream ${name} cannot be read: ${error}`)].map(text => text && h("p.banner.bad", text))),
      h("div.events", table(["Event", "State", "Error and payload", "#Time"], [...rows].map(rowOf), sources.length === 0
        && (search ? "No event matches. Streams keep done events only for their retention period." : "There are no such events."))));
  }

  return state => {
    overview = state;
    if (sources) return draw();
    sources = (selected ? [selected] : [...states.keys()]).flatMap(selectedSources);
    total = sum(sources, source => source.size);
    read();
    // The element survives a change of the URL, and ignores its attributes once the user has changed it.
    root.querySelector("select").value = stream ?? "";
  };
}
