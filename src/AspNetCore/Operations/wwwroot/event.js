// Reads and describes events, for the list of events and for the story of an id.
import { get } from "./api.js";
import { h } from "./dom.js";
import { figure, sum } from "./format.js";
import { badge } from "./widgets.js";

const badges = {
  dead: { tone: "bad", text: "Dead" },
  pending: { tone: "info", text: "In progress" },
  scheduled: { tone: "neutral", text: "Scheduled" },
  waiting: { tone: "neutral", text: "Waiting" },
  done: { tone: "neutral", text: "Acknowledged" },
  stored: { tone: "neutral", text: "Stored" },
};

export const fieldOf = (row, name) => row.fields.find(field => field.name === name)?.value;

/** Returns the name of an event. That of a derived event follows the name of its base. */
export function typeOf(row) {
  const type = fieldOf(row, "event_type")?.slice(0, 100) || "Event without a type";
  return row.subtype ? `${type}: ${row.subtype.slice(0, 100)}` : type;
}

/** Returns the fields that the application has published. Those of a derived event are stored apart, as JSON. */
export const payloadFieldsOf = row => [...row.fields.filter(field => !field.isMetadata), ...row.jsonFields];

export function badgeOf(row) {
  if (row.state === "pending" && (row.error || !row.consumer)) {
    return badge("warn", "Retrying");
  }

  const { tone, text } = badges[row.state];
  const isCompensated = row.state === "dead" && row.isCompensated;
  return [badge(tone, text), isCompensated && [" ", badge("warn", "Compensated")]];
}

export function payloadOf(row) {
  const shorten = text => text.length > 80 ? `${text.slice(0, 80)}…` : text;
  const fields = payloadFieldsOf(row).filter(field => field.name !== "is_partial");
  return h("code.line", fields.map(field => [h("i", `${field.name}: `), `${shorten(field.value)} `]));
}

export const haveSameGroup = (a, b) => a.stream === b.stream && a.group === b.group;

/** Returns true if the first row is a dead letter that was made from the entry of the second. */
export function isDeadLetterOf(letter, row) {
  // Dead letters have a stream of their own, so the id of one can equal that of any entry.
  if (letter.state !== "dead" || row.state === "dead") {
    return false;
  }

  const [entryId, partition] = row.id.split("@");
  const [, letterPartition] = letter.id.split("@");
  return haveSameGroup(letter, row) && letter.entryId === entryId && letterPartition === partition;
}

/** Reads one page of events from a source. */
export async function readEvents({ state, stream, group, overdue, cursor }, filter, signal) {
  // For the service, all entries wait if the query names no group.
  const query = { state: state === "stored" ? "waiting" : state, stream, group, overdue, cursor, ...filter };
  const page = await get("events", query, signal);
  const rows = page.items.map(item => ({ ...item, state, stream, group: item.group ?? group }));
  return { rows, examined: page.examined, next: page.next };
}

/** Returns the streams and groups to query for the events in a state, optionally only for one stream or group. */
export function sourcesOf(overview, state, filter = {}) {
  return selectStreams(overview, filter)
    .filter(stream => !stream.error)
    .flatMap(stream => sourcesIn(stream, state, filter.group));
}

/** Returns the number of the events in a state as a text, which ends with a plus sign if some cannot be counted. */
export function figureOf(overview, state, filter = {}) {
  const sources = sourcesOf(overview, state, filter);
  const isComplete = sources.every(source => source.size !== null) && streamFailuresOf(overview, filter).length === 0;
  return figure(sum(sources, source => source.size), isComplete);
}

/** Returns a message for each reason why the selected streams cannot all be read. */
export function streamFailuresOf(overview, filter = {}) {
  const failures = selectStreams(overview, filter)
    .filter(stream => stream.error)
    .map(stream => `The stream ${stream.name} cannot be read: ${stream.error}`);
  return lacksReports(overview, filter) ? [...reportFailuresOf(overview, "streams"), ...failures] : failures;
}

/** Remembers which of the selected streams an overview could not read, so that a view can tell when they return. */
export class MissedStreams {
  #filter;
  #names;

  constructor(overview, filter = {}) {
    this.#filter = filter;
    this.#names = this.#namesIn(overview);
  }

  get isEmpty() {
    return this.#names.size === 0;
  }

  hasAnyReturned(overview) {
    return !this.#names.isSubsetOf(this.#namesIn(overview));
  }

  /** The name null stands for the streams of other services, which are unknown without their reports. */
  #namesIn(overview) {
    const selected = selectStreams(overview, this.#filter);
    const names = selected.filter(stream => stream.error).map(stream => stream.name);
    return new Set(lacksReports(overview, this.#filter) ? [...names, null] : names);
  }
}

/** The page learns of other services' streams, sagas and jobs from their reports. Returns a message if that fails. */
export function reportFailuresOf({ instancesError }, subject) {
  return instancesError ? [`The ${subject} of other services are unknown: ${instancesError}`] : [];
}

function lacksReports(overview, filter) {
  const isKnown = filter.stream && selectStreams(overview, filter).length > 0;
  return Boolean(overview.instancesError) && !isKnown;
}

function selectStreams(overview, filter) {
  return overview.streams.filter(stream => !filter.stream || stream.name === filter.stream);
}

function sourcesIn(stream, state, group) {
  const source = { state, stream: stream.name };
  if (state === "dead") {
    return [{ ...source, group, size: stream.dead, newest: stream.newestDead }];
  }
  if (state === "scheduled") {
    return [{ ...source, size: stream.scheduled }];
  }
  if (state === "stored") {
    return stream.groups.length === 0 && !group ? [{ ...source, size: stream.length }] : [];
  }

  return stream.groups
    .filter(status => !group || status.group === group)
    .map(status => ({ ...source, group: status.group, size: sizeOf(stream, status, state) }));
}

function sizeOf(stream, { lag, pending }, state) {
  switch (state) {
    case "pending":
      return pending;
    case "waiting":
      return lag;
    default:
      return Math.max(0, stream.length - lag - pending);
  }
}
