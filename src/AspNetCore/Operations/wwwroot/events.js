import { post } from "./api.js";
import { confirmDeadLetters, countDeadLettersOfGroup, deleteAll, requeueAll } from "./dead-letters.js";
import { h, render } from "./dom.js";
import { showEvent } from "./drawer.js";
import { badgeOf, payloadOf, sourcesOf, streamFailuresOf, typeOf } from "./event.js";
import { filtersOf, selectedTab } from "./filters.js";
import { count, number, time } from "./format.js";
import { keyOf, Listing } from "./listing.js";
import { refreshNow, reopen } from "./navigation.js";
import { badge, button, errorBanner, notify, table } from "./widgets.js";

/** Lists the events in one state, or searches all states. Each request reads little, so a search can stop any time. */
export function events(root, parameters, leaving) {
  const { group, key, search } = parameters;
  const selected = selectedTab(parameters);
  let overview;
  let listing;
  let deadLettersOfGroup = null;
  let countedDeadSources;
  let failure = null;
  // The running search or action, with its description and the means to cancel it.
  let work = null;
  return refresh;

  async function refresh(latest) {
    overview = latest;
    if (!listing) {
      start();
    } else if (!work) {
      await catchUp();
    }

    if (group && !key && !search) {
      await countOwnDeadLetters();
    }

    draw();
  }

  function start() {
    listing = new Listing(overview, parameters);
    run(readPage);

    // The element survives a change of the URL, and ignores its attributes once the user has changed it.
    root.querySelector("select").value = parameters.stream ?? "";
  }

  /** Reads what an outage has kept from the list, and keeps a short list current. */
  async function catchUp() {
    if (listing.missedStreams.hasAnyReturned(overview)) {
      start();
    } else if (listing.isShort && listing.isOutOfDate(overview)) {
      await readAgain();
    } else if (failure) {
      run(readPage);
    }
  }

  /** Replaces the rows in one step, so that the list does not flicker. */
  async function readAgain() {
    const replaced = listing;
    const current = new Listing(overview, parameters);
    current.skipEmptySources();
    try {
      await current.readPage(leaving);
    } catch (error) {
      failure = error.message;
      return;
    }

    if (listing === replaced) {
      listing = current;
      failure = null;
    }
  }

  /** The overview counts the dead letters of all groups of a stream together. */
  async function countOwnDeadLetters() {
    const sources = JSON.stringify(sourcesOf(overview, "dead", parameters));
    if (sources !== countedDeadSources || deadLettersOfGroup === "?") {
      countedDeadSources = sources;
      deadLettersOfGroup = await countDeadLettersOfGroup(overview, parameters, leaving).catch(() => "?");
    }
  }

  async function run(steps, text = null) {
    const cancellation = new AbortController();
    const signal = AbortSignal.any([leaving, cancellation.signal]);
    work = { text, cancel: () => cancellation.abort() };
    draw();
    try {
      await steps(signal);
      failure = null;
    } catch (error) {
      failure = signal.aborted ? null : error.message;
    }

    work = null;
    draw();
  }

  function readPage(signal) {
    return listing.readPage(signal, draw);
  }

  function remove(row) {
    if (listing.remove(row)) {
      refreshNow();
    }

    draw();
    document.querySelector("main").focus();
  }

  async function confirmAndChangeAll(action) {
    const confirmation = await confirmDeadLetters(action, overview, parameters);
    if (confirmation) {
      await changeAll(action, confirmation);
    }
  }

  async function changeAll({ path, outcome }, { targets, evenIfCompensated }) {
    let changed = 0;
    let skipped = 0;
    await run(sendBatches, `${outcome} 0 so far`);
    const result = changed > 0 || failure === null ? `${outcome} ${count(changed, "dead letter")}.` : "";
    const remark = skipped > 0 && `Skipped ${count(skipped, "compensated dead letter")}.`;
    notify([result, remark, failure].filter(Boolean).join(" "), { isError: failure !== null });
    if (!leaving.aborted) {
      reopen();
    }

    async function sendBatches(signal) {
      for (const { stream, until } of targets) {
        let cursor;
        // Cancelling waits for the current request. Otherwise, the dead letters that it changes would not be counted.
        while (cursor !== null && !signal.aborted) {
          const batch = await post(path, { stream, until, group, search, cursor, evenIfCompensated });
          changed += batch.count;
          skipped += batch.skipped;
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
    const { rows, examined, total } = listing;
    const progress = search
      ? `${count(rows.length, "result")} in ${count(examined, "event")}`
      : `${count(rows.length, "event")} shown`;
    if (work) {
      return h("div.status",
        label(work.text ?? `${progress} of about ${number(Math.max(total, examined))}…`),
        button("Cancel", work.cancel),
        h("progress", { "aria-label": "Progress", max: Math.max(total, 1), value: work.text ? null : examined }));
    }

    const outOfDate = listing.isOutOfDate(overview) && badge("warn", "Out of date");
    const refreshButton = button("Refresh", reopen);
    if (!listing.isComplete) {
      const more = button(search ? "Continue search" : "Show more", () => run(readPage));
      const text = `${progress}. There are more to read.`;
      return h("div.status", label(text), more, outOfDate && [refreshButton, outOfDate]);
    }

    if (hasUnknownStreams()) {
      return h("div.status", label(`${progress}. Others may be missing.`), refreshButton, outOfDate);
    }

    const ending = search ? " The search is complete." : "";
    return h("div.status", label(`${progress}.${ending}`), refreshButton, outOfDate);
  }

  function hasUnknownStreams() {
    return !listing.missedStreams.isEmpty || streamFailuresOf(overview, parameters).length > 0;
  }

  function actionsForAll() {
    const hasDeadLetters = listing.rows.some(row => row.state === "dead");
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
    const isCertain = listing.isComplete && !listing.isOutOfDate(overview) && !hasUnknownStreams();
    return table({
      items: listing.rows,
      keyOf,
      columns: [
        { title: "Event", cell: titleOf },
        { title: "State", cell: badgeOf },
        { title: "Error and payload", cell: row => [row.error && h("span.line.error", row.error), payloadOf(row)] },
        { title: "Time", isNumber: true, cell: row => time(row.at) },
      ],
      emptyText: isCertain && emptyText,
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
