import { isDeadLetterOf, MissedStreams, readEvents, streamFailuresOf } from "./event.js";
import { selectedTab, sourcesOfTab } from "./filters.js";
import { sum } from "./format.js";

const pageSize = 50;

export const keyOf = row => JSON.stringify([row.state, row.stream, row.group, row.id]);

/** The rows that the list of events has read so far. It remembers the counts with which it has begun. */
export class Listing {
  examined = 0;
  total;
  missedStreams;
  #rows = new Map();
  #parameters;
  #sources;
  #counts;

  constructor(overview, parameters) {
    this.#parameters = parameters;
    this.#sources = sourcesOfTab(overview, selectedTab(parameters), parameters);
    this.#counts = this.#countsIn(overview);
    this.missedStreams = new MissedStreams(overview, parameters);
    this.total = sum(this.#sources, source => source.size);
  }

  get rows() {
    return [...this.#rows.values()];
  }

  get isComplete() {
    return this.#sources.length === 0;
  }

  /** Gets whether reading the list again is cheap, and loses no work of the operator. */
  get isShort() {
    return this.isComplete && this.examined <= pageSize && !this.#parameters.search;
  }

  /** Gets whether the list is empty, although its tab has counted events. They have changed their state in between. */
  get hasMissedAll() {
    const { key, search, state } = this.#parameters;
    const isCounted = !key && !search && ["pending", "waiting", "scheduled"].includes(state);
    return isCounted && this.isComplete && this.#rows.size === 0 && this.total > 0;
  }

  isOutOfDate(overview) {
    return this.hasMissedAll || this.#counts !== this.#countsIn(overview);
  }

  /** Saves the requests for the streams and groups that have no events. Redis does not count acknowledged ones. */
  skipEmptySources() {
    this.#sources = this.#sources.filter(source => source.size !== 0 || source.overdue || source.state === "done");
  }

  async readPage(signal, onProgress = null) {
    const { key, search } = this.#parameters;
    const limit = this.#rows.size + pageSize;
    while (!this.isComplete && this.#rows.size < limit) {
      const source = this.#sources[0];
      const page = await readEvents(source, { key, search }, signal);
      page.rows.forEach(row => this.#add(row));
      this.examined += page.examined;
      source.cursor = page.next;
      if (!page.next) {
        this.#sources.shift();
      }
      onProgress?.();
    }
  }

  /** Removes a row that an action has moved. Returns false if the list no longer has it. */
  remove(row) {
    const wasListed = this.#rows.delete(keyOf(row));
    if (wasListed) {
      this.#counts = null;
    }
    return wasListed;
  }

  #add(row) {
    // The entry of a dead letter stays in its stream, where it would look as if it had been handled.
    const isDead = this.rows.some(other => isDeadLetterOf(other, row));
    if (!isDead) {
      this.#rows.set(keyOf(row), row);
    }
  }

  /** Ignores the counts that the view does not show, because they change all the time in a busy system. */
  #countsIn(overview) {
    const parameters = this.#parameters;
    const isWatched = ({ state }) => parameters.search ? state === "dead" : state !== "done";
    const sources = sourcesOfTab(overview, selectedTab(parameters), parameters);
    return JSON.stringify([sources.filter(isWatched), streamFailuresOf(overview, parameters).length]);
  }
}
