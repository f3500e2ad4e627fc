import { get, post } from "./api.js";
import { confirmed } from "./dialogs.js";
import { h, render } from "./dom.js";
import { showEvent } from "./drawer.js";
import { badgeOf, isDeadLetterOf, payloadOf, readEvents, sourcesOf, streamFailuresOf, typeOf } from "./event.js";
import { count, number, sum, time } from "./format.js";
import { linkTo, reopen } from "./navigation.js";
import { button, errorBanner, notify, tab, table } from "./widgets.js";

const pageSize = 50;

// In the order in which a search reads them: problems first, and the long history last.
const states = [
  { name: "dead", title: "Dead", hint: "A group has given up on these events. Fix the cause, and then requeue them." },
  { name: "pending", title: "Pending", hint: "A group is handling these events, or retries them after an error." },
  { name: "scheduled", title: "Scheduled", hint: "These events enter their stream when they are due." },
  { name: "waiting", title: "Waiting", hint: "These events have not been delivered to their group yet." },
  { name: "done", title: "Done", hint: "A group has handled or skipped these events, or given up on them." },
];
const anyState = { title: "All", hint: "An event appears once for each group that receives it. Open it for details." };

const requeueAll = {
  path: "dead-letters/requeue-all",
  verb: "Requeue",
  outcome: "Requeued",
  consequence: "Their groups handle them again.",
  tone: "primary",
};
const deleteAll = {
  path: "dead-letters/delete-all",
  verb: "Delete",
  outcome: "Deleted",
  consequence: "You cannot undo this.",
  tone: "danger",
};

const keyOf = row => JSON.stringify([row.state, row.stream, row.group, row.id]);

/** Lists the events in one state, or searches all states. Each request reads little, so a search can stop any time. */
export function events(root, parameters, leaving) {
  const { group, search } = parameters;
  const defaultState = search ? anyState : states[0];
  const selected = states.find(state => state.name === parameters.state) ?? defaultState;
  const rows = new Map();
  let overview;
  let sources;
  let total = 0;
  let examined = 0;
  let failure = null;
  // The running search or action, with its description and the means to cancel it.
  let work = null;
  return refresh;

  function refresh(latest) {
    overview = latest;
    if (sources) {
      draw();
      return;
    }

    const searched = selected === anyState ? states : [selected];
    sources = searched.flatMap(state => sourcesOf(overview, state.name, parameters));
    total = sum(sources, source => source.size);
    run(readPage);
    // The element survives a change of the URL, and ignores its attributes once the user has changed it.
    root.querySelector("select").value = parameters.stream ?? "";
  }

  async function run(steps, text = null) {
    const cancellation = new AbortController();
    const signal = AbortSignal.any([leaving, cancellation.signal]);
    work = { text, cancel: () => cancellation.abort() };
    failure = null;
    draw();
    try {
      await steps(signal);
    } catch (error) {
      failure = signal.aborted ? null : error.message;
    }

    work = null;
    draw();
  }

  async function readPage(signal) {
    const limit = rows.size + pageSize;
    while (sources.length > 0 && rows.size < limit) {
      const source = sources[0];
      const page = await readEvents(source, { search }, signal);
      page.rows.forEach(add);
      examined += page.examined;
      source.cursor = page.next;
      if (!page.next) {
        sources.shift();
      }
      draw();
    }
  }

  function add(row) {
    // The entry of a dead letter stays in its stream, where it would look as if it had been handled.
    const isDead = [...rows.values()].some(other => isDeadLetterOf(other, row));
    if (!isDead) {
      rows.set(keyOf(row), row);
    }
  }

  function remove(row) {
    rows.delete(keyOf(row));
    draw();
    document.querySelector("main").focus();
  }

  async function confirmAndChangeAll(action) {
    let counted;
    try {
      // The action affects only the dead letters that are counted here, not those that arrive later.
      counted = await Promise.all(sourcesOf(overview, "dead", parameters).map(countDeadLetters));
    } catch (error) {
      notify(error.message, { isError: true });
      return;
    }

    const targets = counted.filter(target => target.count > 0);
    const names = targets.map(target => target.stream).join(", ");
    const question = `${action.verb} ${describeDeadLetters(targets, parameters)}?`;
    const details = `${action.consequence} Dead letters that arrive from now on are not affected. Streams: ${names}.`;
    if (await confirmed(question, details, action.verb, action.tone)) {
      await changeAll(action, targets);
    }
  }

  async function changeAll({ path, outcome }, targets) {
    let changed = 0;
    await run(sendBatches, `${outcome} 0 so far`);
    notify(`${outcome} ${count(changed, "dead letter")}. ${failure ?? ""}`, { isError: failure !== null });
    if (!leaving.aborted) {
      reopen();
    }

    async function sendBatches(signal) {
      for (const { stream, until } of targets) {
        let cursor;
        // Cancelling waits for the current request. Otherwise, the dead letters that it changes would not be counted.
        while (cursor !== null && !signal.aborted) {
          const batch = await post(path, { stream, until, group, search, cursor });
          changed += batch.count;
          cursor = batch.next;
          work.text = `${outcome} ${number(changed)} so far`;
          draw();
        }
      }
    }
  }

  function draw() {
    if (leaving.aborted) {
      return;
    }

    render(root,
      h("h1", search ? `Events that match “${search}”` : "Events"),
      filtersOf(overview, parameters, selected),
      h("p.muted", selected.hint),
      h("div.toolbar", status(), h("div.actions", actionsForAll())),
      h("div", failure && errorBanner(failure), streamFailuresOf(overview, parameters).map(errorBanner)),
      h("div.events", list()));
  }

  function status() {
    const label = text => h("span", { role: "status", "aria-busy": String(work !== null) }, text);
    const progress = search
      ? `${count(rows.size, "result")} in ${count(examined, "event")}`
      : `${count(rows.size, "event")} shown`;
    if (work) {
      return h("div.status",
        label(work.text ?? `${progress} of about ${number(Math.max(total, examined))}…`),
        button("Cancel", work.cancel),
        h("progress", { "aria-label": "Progress", max: Math.max(total, 1), value: work.text ? null : examined }));
    }

    if (sources.length > 0) {
      const more = button(search ? "Continue search" : "Show more", () => run(readPage));
      return h("div.status", label(`${progress}. There are more to read.`), more);
    }

    const ending = search ? " The search is complete." : "";
    return h("div.status", label(`${progress}.${ending}`), button("Refresh", reopen));
  }

  function actionsForAll() {
    const hasDeadLetters = [...rows.values()].some(row => row.state === "dead");
    if (!overview.mayAct || work || !hasDeadLetters) {
      return null;
    }

    return [
      button("Requeue all dead", () => confirmAndChangeAll(requeueAll)),
      button("Delete all dead", () => confirmAndChangeAll(deleteAll), { tone: "danger" }),
    ];
  }

  function list() {
    const emptyText = search
      ? "No event matches. Streams keep done events only for their retention period."
      : "There are no such events.";
    return table({
      items: [...rows.values()],
      keyOf,
      columns: [
        { title: "Event", cell: titleOf },
        { title: "State", cell: badgeOf },
        { title: "Error and payload", cell: row => [row.error && h("span.line.error", row.error), payloadOf(row)] },
        { title: "Time", isNumber: true, cell: row => time(row.at) },
      ],
      emptyText: sources.length === 0 && emptyText,
    });
  }

  function titleOf(row) {
    const show = () => showEvent(row, overview, () => remove(row));
    const route = row.group ? `${row.stream} → ${row.group}` : row.stream;
    return [button(typeOf(row), show, { tone: "link", subject: row.id }), h("small", route)];
  }
}

function filtersOf(overview, parameters, selected) {
  const { stream, group, search } = parameters;
  const options = overview.streams.map(({ name }) => h("option", { value: name, selected: name === stream }, name));
  const allStreams = h("option", { value: "" }, "All streams");
  const allGroups = linkTo("events", { ...parameters, group: null });
  return h("div.toolbar",
    h("nav.tabs", { "aria-label": "States" }, search && tabOf(anyState), states.map(tabOf)),
    h("select", { "aria-label": "Stream", onchange: selectStream }, allStreams, options),
    group && h("a", { href: allGroups }, `Show all groups, not only ${group}`));

  function tabOf(state) {
    const href = linkTo("events", { ...parameters, state: state.name });
    const size = search ? null : sum(sourcesOf(overview, state.name, parameters), source => source.size);
    return tab(state.title, { href, isCurrent: state === selected, size });
  }

  function selectStream(event) {
    location.hash = linkTo("events", { state: selected.name, search, stream: event.target.value });
  }
}

async function countDeadLetters({ stream }) {
  const letters = await get("dead-letters", { stream });
  return { stream, count: letters.count, until: letters.until };
}

function describeDeadLetters(targets, { group, search }) {
  if (!group && !search) {
    return count(sum(targets, target => target.count), "dead letter");
  }

  const parts = ["all dead letters", group && `of the group ${group}`, search && `that match “${search}”`];
  return parts.filter(Boolean).join(" ");
}
