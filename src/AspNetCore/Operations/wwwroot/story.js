import { h, render } from "./dom.js";
import { showEvent } from "./drawer.js";
import { badgeOf, fieldOf, haveSameGroup, isDeadLetterOf, payloadOf, typeOf } from "./event.js";
import { count, preciseTime, time } from "./format.js";
import { blocksOf } from "./migrations.js";
import { linkTo, reopen } from "./navigation.js";
import { sagaLink } from "./sagas.js";
import { entryKeyOf, StorySearch } from "./story-search.js";
import { badge, button, errorBanner, facts, table } from "./widgets.js";

const isDead = row => row.state === "dead";
const isRequeued = row => fieldOf(row, "only_for_group") !== undefined;
const compareTexts = (a, b) => (a ?? "").localeCompare(b ?? "");

/** Shows everything about one id: its records, and its events, failures and timers in the order of time. */
export function story(root, { id = "" }, leaving) {
  const search = new StorySearch(id, draw, leaving);
  let overview;
  return refresh;

  function refresh(latest) {
    overview = latest;
    if (!id) {
      render(root, h("h1", "The story of an id"), h("p.card.empty", "Enter an id above, such as that of an order."));
      return;
    }

    search.refresh(overview);
    draw();
  }

  function draw() {
    if (leaving.aborted) {
      return;
    }

    const { records, sagas, failures } = search;
    const hasNoRecords = records?.length === 0 && failures.length === 0;
    const noRecords = hasNoRecords && h("p.muted", "The page can show no record with this id.");
    const textSearch = h("a", { href: linkTo("events", { search: id }) }, "Search all events for this text");
    render(root,
      h("h1", `The story of ${id}`),
      h("div", failures.map(errorBanner), blocksOf(overview, id)),
      h("div", sagas.map(sagaLink)),
      h("div", records?.map(recordOf), noRecords),
      h("h2", "Events and timers"),
      h("div.toolbar", status(), textSearch),
      h("div.story", timeline()),
      h("p.muted", "An acknowledged event was handled, skipped or deleted. Select a group for the details."));
  }

  function status() {
    const { isRunning, examined } = search;
    const label = text => h("span", { role: "status", "aria-busy": String(isRunning) }, text);
    const progress = `Searched ${count(examined, "event")}`;
    if (isRunning) {
      return h("div.status", label(`${progress}…`), h("progress", { "aria-label": "Progress" }));
    }

    if (search.hasMore) {
      const text = `${progress}. The search is not complete, so events may be missing.`;
      return h("div.status", label(text), button("Continue search", () => search.run()));
    }

    const outcome = search.isComplete ? "complete" : "not complete";
    return h("div.status", label(`${progress}. The search is ${outcome}.`), button("Refresh", reopen));
  }

  function timeline() {
    // An entry has a row for each of its groups.
    const rowsByEntry = Map.groupBy(search.rows, entryKeyOf);
    const entries = [...rowsByEntry.values()].map(outcomes => ({ ...outcomes[0], outcomes }));
    const byGroup = (a, b) => compareTexts(a.group, b.group);
    const emptyText = "No event has a field with this value. "
      + "Streams keep acknowledged events only for their retention period.";
    return table({
      items: entries.sort(byTime),
      keyOf: entryKeyOf,
      columns: [
        { title: "Time", cell: entry => [preciseTime(entry.at), h("small", time(entry.at))] },
        { title: "Event", cell: entry => describe(entry, deletesSaga(entry)) },
        { title: "Consumer groups", cell: entry => entry.outcomes.toSorted(byGroup).map(outcomeOf) },
      ],
      emptyText: search.isComplete && emptyText,
    });
  }

  function deletesSaga(row) {
    const type = overview.streams.find(stream => stream.name === row.stream)?.saga;
    const isOwnTimer = row.state === "scheduled" && row.id === `${type}:${id}`;
    return isOwnTimer && search.sagas.some(({ name, saga }) => name === type && saga.hasEnded);
  }

  function outcomeOf(row) {
    // The group has acknowledged the entry of a dead letter too, so the entry alone would look handled.
    const isGivenUp = row.state === "done" && search.rows.some(other => replaces(other, row));
    const nameWithoutGroup = row.state === "scheduled" ? "Timer" : "No group";
    const show = () => showEvent(row, overview, reopen);
    const error = row.state === "done" ? `An earlier attempt failed: ${row.error}` : row.error;
    return h("div.outcome",
      button(row.group ?? nameWithoutGroup, show, { tone: "link", subject: `for ${typeOf(row)} ${row.id}` }),
      " ",
      isGivenUp ? badge("neutral", "Given up") : badgeOf(row),
      row.error && row.deliveries > 0 && ` after ${count(row.deliveries, "attempt")}`,
      row.error && !isGivenUp && h("span.line.error", error));
  }
}

/** Returns true if the other row is the dead letter of a row, or a copy that was requeued later. */
function replaces(other, row) {
  if (!haveSameGroup(other, row) || fieldOf(other, "event_id") !== fieldOf(row, "event_id")) {
    return false;
  }
  if (isDead(other)) {
    return isDeadLetterOf(other, row);
  }

  return isRequeued(other) && new Date(other.at) > new Date(row.at);
}

/** The events of one transaction have the same millisecond, but the time of their creation is more precise. */
function byTime(a, b) {
  return new Date(a.at) - new Date(b.at)
    || isDead(a) - isDead(b)
    || compareTexts(fieldOf(a, "occurred_at"), fieldOf(b, "occurred_at"));
}

function describe(row, deletesSaga) {
  if (deletesSaga) {
    return ["The ended saga ", h("b", typeOf(row)), " will be deleted", h("small", "Its retention period ends then.")];
  }

  return [h("b", typeOf(row)), " ", changeOf(row), h("small", row.stream), !isDead(row) && payloadOf(row)];
}

function changeOf(row) {
  if (isDead(row)) {
    return "became a dead letter";
  }
  if (row.state === "scheduled") {
    return "is due";
  }

  return isRequeued(row) ? "was requeued" : "";
}

function recordOf({ name, error, record, history }) {
  const title = h("h2", `Record ${name}`);
  if (error) {
    return [title, errorBanner(`This record cannot be read: ${error}`)];
  }

  return [
    title,
    record ? h("div.fields.record", facts(record.fields.map(withLineBreaks))) : h("p.muted", "The record was deleted."),
    history.length > 0 && [h("h3", `History of ${name}`), h("div.story", historyTable(history))],
  ];
}

function historyTable(history) {
  return table({
    items: history,
    keyOf: row => row.id,
    columns: [
      { title: "Time", cell: row => preciseTime(row.at) },
      { title: "Event", cell: row => [h("b", typeOf(row)), payloadOf(row)] },
      { title: "Version", cell: row => row.id },
    ],
  });
}

/** Puts each object of a JSON array on a line of its own. Parsing the JSON would round large numbers. */
function withLineBreaks({ name, value }) {
  const isArray = value.startsWith("[{");
  return { name, value: isArray ? value.replaceAll("},{", "},\n {") : value };
}
