import { get } from "./api.js";
import { badge, button, h, linkTo, render, table } from "./dom.js";
import { badgeOf, facts, payloadOf, showEvent, typeOf } from "./event.js";
import { sourcesOf } from "./events.js";
import { count, preciseTime, time } from "./format.js";
import { processLinks } from "./processes.js";

// Nothing in Redis indexes events by id, so the search stops after this time, and the operator can continue it.
const searchMilliseconds = 5_000;
const maxRows = 500;
const parallelRequests = 4;

const fieldOf = (row, name) => row.fields.find(field => field.name === name)?.value;
const isRequeued = row => fieldOf(row, "only_for_group") !== undefined;
// The events of one transaction have the same millisecond, but the time of their creation is more precise.
const byTime = (a, b) => new Date(a.at) - new Date(b.at) || (a.state === "dead") - (b.state === "dead")
  || (fieldOf(a, "occurred_at") ?? "").localeCompare(fieldOf(b, "occurred_at") ?? "");
const reopen = () => dispatchEvent(new Event("reopen"));

/** Shows everything about one id: its records, and its events, failures and timers in the order of time. */
export function story(root, { id = "" }, leaving) {
  const rows = new Map();
  const failures = new Set();
  let overview, records, processes, sources;
  let examined = 0;
  let isRunning = false;

  /** If a stream is partitioned like the record with this id, only one partition has to be searched. */
  function partitionKeyIn(name) {
    const { partitions } = overview.instances.flatMap(instance => instance.streams).find(stream => stream.name === name) ?? {};
    const isShared = partitions && records.some(record => JSON.stringify(record.partitions) === JSON.stringify(partitions));
    return isShared ? id : null;
  }

  async function readNext() {
    const { size, ...source } = sources.shift();
    try {
      const page = await get("events", { ...source, id, partitionKey: partitionKeyIn(source.stream) }, leaving);
      for (const item of page.items) {
        const row = { ...item, state: source.state, stream: source.stream, group: item.group ?? source.group };
        // An entry that changes its state during the search is found twice. The later state replaces the earlier one.
        rows.set(JSON.stringify([row.state === "dead", row.stream, row.group, row.id]), row);
      }
      examined += page.examined;
      // The sources take turns, so that a long stream does not use all the time.
      if (page.next) sources.push({ ...source, cursor: page.next });
    } catch (error) {
      failures.add(`The stream ${source.stream} cannot be read: ${error.message}`);
    }
  }

  async function search() {
    isRunning = true;
    draw();
    records ??= (await get("records", { id }, leaving).catch(error => {
      failures.add(`The records cannot be read: ${error.message}`);
      return { items: [] };
    })).items;
    processes ??= await processLinks(overview, id, failures, leaving);
    const end = Date.now() + searchMilliseconds;
    const limit = rows.size + maxRows;
    await Promise.all(Array.from({ length: parallelRequests }, async () => {
      while (sources.length > 0 && Date.now() < end && rows.size < limit && !leaving.aborted) {
        await readNext();
        draw();
      }
    }));
    isRunning = false;
    draw();
  }

  /** The group has acknowledged the entry of a dead letter too, so the entry alone would look as if it had been handled. */
  const wasGivenUp = row => row.state === "done" && [...rows.values()].some(other => other.stream === row.stream
    && other.group === row.group && fieldOf(other, "event_id") === fieldOf(row, "event_id") && other !== row
    && (other.state === "dead" ? other.entryId === row.id.split("@")[0] : isRequeued(other) && new Date(other.at) > new Date(row.at)));

  function outcomeOf(row) {
    const isGivenUp = wasGivenUp(row);
    const attempts = row.error && row.deliveries > 0 && ` after ${count(row.deliveries, "attempt")}`;
    const subject = `for ${typeOf(row)} ${row.id}`;
    return h("div.outcome", button(row.group ?? (row.state === "scheduled" ? "Timer" : "No group"),
      () => showEvent(row, overview, reopen), { tone: "link", subject }), " ",
      isGivenUp ? badge("neutral", "Given up") : badgeOf(row), attempts || null,
      row.error && !isGivenUp && h("span.line.error", row.state === "done" ? `An earlier attempt failed: ${row.error}` : row.error));
  }

  function timeline() {
    const steps = Map.groupBy(rows.values(), row => JSON.stringify([row.state === "dead", row.stream, row.id]));
    return [...steps].sort(([, [a]], [, [b]]) => byTime(a, b)).map(([key, outcomes]) => {
      const [row] = outcomes;
      const kind = { dead: "became a dead letter", scheduled: "is due" }[row.state] ?? (isRequeued(row) ? "was requeued" : "");
      return [key, [preciseTime(row.at), h("small", time(row.at))],
        [h("b", typeOf(row)), ` ${kind}`, h("small", row.stream), row.state !== "dead" && payloadOf(row)],
        outcomes.sort((a, b) => (a.group ?? "").localeCompare(b.group ?? "")).map(outcomeOf)];
    });
  }

  function status() {
    const progress = `Searched ${count(examined, "event")}`;
    const [text, control] = isRunning ? [`${progress}…`, h("progress", { "aria-label": "Progress" })]
      : sources.length > 0 ? [`${progress}. The search is not complete, so events may be missing.`, button("Continue search", search)]
      : [`${progress}. The search is ${failures.size > 0 ? "not " : ""}complete.`, button("Refresh", reopen)];
    return h("div.status", h("span", { role: "status", "aria-busy": String(isRunning) }, text), control);
  }

  function draw() {
    if (leaving.aborted) return;
    render(root, h("h1", `The story of ${id}`),
      h("div", [...failures].map(text => h("p.banner.bad", text))),
      h("div", processes),
      h("div", records?.map(recordOf), records?.length === 0 && h("p.muted", "The page can show no record with this id.")),
      h("h2", "Events and timers"),
      h("div.toolbar", status(), h("a", { href: linkTo("events", { search: id }) }, "Search all events for this text")),
      h("div.story", table(["Time", "Event", "Consumer groups"], timeline(), !isRunning && sources.length === 0
        && "No event has a field with this value. Streams keep done events only for their retention period.")),
      h("p.muted", "An event is also done for a group that skips its type. Select a group for the details."));
  }

  return state => {
    overview = state;
    if (!id) return render(root, h("h1", "The story of an id"), h("p.card.empty", "Enter an id above, such as that of an order."));
    if (sources) return draw();
    // Reads the states in the order in which an event passes through them, so that none is missed in between.
    sources = ["scheduled", "waiting", "pending", "done", "dead"].flatMap(name => sourcesOf(overview, name));
    for (const { name, error } of overview.streams) if (error) failures.add(`The stream ${name} cannot be read: ${error}`);
    search();
  };
}

function recordOf({ name, error, record, history }) {
  return [h("h2", `Record ${name}`), error ? h("p.banner.bad", `This record cannot be read: ${error}`) : [
    record ? h("div.fields.record", facts(record.fields.map(field => [field.name, readable(field.value)])))
      : h("p.muted", "The record was deleted."),
    history.length > 0 && [h("h3", `History of ${name}`), h("div.story", table(["Time", "Event", "Version"],
      history.map(row => [row.id, preciseTime(row.at), [h("b", typeOf(row)), payloadOf(row)], row.id])))]]];
}

/** Puts each object of a JSON array on a line of its own. Parsing the JSON would round large numbers. */
const readable = value => value.startsWith("[{") ? value.replaceAll("},{", "},\n {") : value;
