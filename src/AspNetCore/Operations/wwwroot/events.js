import { post } from "./api.js";
import { confirmDeadLetters, countDeadLettersOfGroup, deleteAll, requeueAll } from "./dead-letters.js";
import { h, render } from "./dom.js";
import { showEvent } from "./drawer.js";
import { badgeOf, isDeadLetterOf, payloadOf, readEvents, streamFailuresOf, typeOf } from "./event.js";
import { filtersOf, selectedTab, sourcesOfTab } from "./filters.js";
import { count, number, sum, time } from "./format.js";
import { reopen } from "./navigation.js";
import { button, errorBanner, notify, table } from "./widgets.js";

const pageSize = 50;

const keyOf = row => JSON.stringify([row.state, row.stream, row.group, row.id]);

/** Lists the events in one state, or searches all states. Each request reads little, so a search can stop any time. */
export function events(root, parameters, leaving) {
  const { group, key, search } = parameters;
  const selected = selectedTab(parameters);
  const rows = new Map();
  let overview;
  let sources;
  let deadLettersOfGroup = null;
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

    sources = sourcesOfTab(overview, selected, parameters);
    total = sum(sources, source => source.size);
    run(readPage);
    if (group && !key && !search) {
      countOwnDeadLetters();
    }

    // The element survives a change of the URL, and ignores its attributes once the user has changed it.
    root.querySelector("select").value = parameters.stream ?? "";
  }

  /** The overview counts the dead letters of all groups of a stream together. */
  async function countOwnDeadLetters() {
    deadLettersOfGroup = await countDeadLettersOfGroup(overview, parameters, leaving).catch(() => "?");
    draw();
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
      const page = await readEvents(source, { key, search }, signal);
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
    if (deadLettersOfGroup !== null) {
      countOwnDeadLetters();
    }

    draw();
    document.querySelector("main").focus();
  }

  async function confirmAndChangeAll(action) {
    const targets = await confirmDeadLetters(action, overview, parameters);
    if (targets) {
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
      h("h1", headingOf(parameters)),
      filtersOf(overview, parameters, deadLettersOfGroup),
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
      ? "No event matches. Streams keep acknowledged events only for their retention period."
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

function headingOf({ key, search }) {
  if (search) {
    return `Events that match “${search}”`;
  }

  return key ? `Backlog of ${key}` : "Events";
}
