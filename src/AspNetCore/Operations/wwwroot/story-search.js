import { get } from "./api.js";
import { MissedStreams, readEvents, sourcesOf, streamFailuresOf } from "./event.js";
import { findSagas } from "./sagas.js";

// Nothing in Redis indexes events by id, so the search stops after this time, and the operator can continue it.
const searchMilliseconds = 5_000;
const maxRows = 500;
const maxFollowedRows = 10;
const parallelRequests = 4;
// In the order in which an event passes through them, so that the search misses none in between.
const states = ["scheduled", "waiting", "pending", "done", "stored", "dead"];
const statesAfterAttempt = ["waiting", "pending", "done", "dead"];

export const entryKeyOf = row => JSON.stringify([row.state === "dead", row.stream, row.id]);

const keyOf = row => `${entryKeyOf(row)} ${row.group}`;

/** Finds the records, sagas and events with one id. It repeats what has failed, and follows the pending events. */
export class StorySearch {
  records = null;
  sagas = [];
  examined = 0;
  isRunning = false;
  #id;
  #onChange;
  #leaving;
  #overview;
  #rows = new Map();
  #sources = [];
  #missedStreams = null;
  #isFollowing = false;
  // The messages about streams that the overview could not read, and about the records and sagas.
  #streamFailures = [];
  #lookupFailures = [];
  // Each has a source whose request has failed, and the message.
  #failedReads = [];

  constructor(id, onChange, leaving) {
    this.#id = id;
    this.#onChange = onChange;
    this.#leaving = leaving;
  }

  get rows() {
    return [...this.#rows.values()];
  }

  get failures() {
    const ofReads = this.#failedReads.map(failed => failed.message);
    return [...new Set([...this.#streamFailures, ...this.#lookupFailures, ...ofReads])];
  }

  get hasMore() {
    return this.#sources.length > 0;
  }

  get isComplete() {
    const hasUnreadableRecord = this.records?.some(record => record.error);
    return !this.isRunning && !this.hasMore && this.failures.length === 0 && !hasUnreadableRecord;
  }

  /** Starts the search, or brings its result up to date. */
  refresh(overview) {
    this.#overview = overview;
    if (this.isRunning || this.#isFollowing) {
      return;
    }

    if (this.#missedStreams === null || this.#missedStreams.hasAnyReturned(overview)) {
      this.#start();
    } else {
      this.#follow();
    }
  }

  /** Searches until the time or the number of rows reaches its limit. */
  async run() {
    this.isRunning = true;
    this.#onChange();
    if (this.records === null) {
      await this.#lookUp();
    }

    const deadline = Date.now() + searchMilliseconds;
    const rowLimit = this.#rows.size + maxRows;
    const readers = Array.from({ length: parallelRequests }, () => this.#readUntil(deadline, rowLimit));
    await Promise.all(readers);
    this.isRunning = false;
    this.#onChange();
  }

  #start() {
    this.records = null;
    this.examined = 0;
    this.#rows.clear();
    this.#sources = states.flatMap(state => sourcesOf(this.#overview, state));
    this.#missedStreams = new MissedStreams(this.#overview);
    this.#streamFailures = streamFailuresOf(this.#overview);
    this.#failedReads = [];
    this.run();
  }

  /** Repeats the requests that have failed, and reads the pending events again. */
  async #follow() {
    this.#isFollowing = true;
    const hadMore = this.hasMore;
    if (this.#lookupFailures.length > 0 || this.records.some(record => record.error)) {
      await this.#lookUp();
    }

    const pending = this.rows.filter(row => row.state === "pending").slice(0, maxFollowedRows);
    const reads = [...this.#failedReads.map(failed => this.#repeat(failed)), ...pending.map(row => this.#update(row))];
    await Promise.all(reads);
    this.#isFollowing = false;

    // A search that has paused continues only on request.
    if (this.hasMore && !hadMore && !this.isRunning) {
      await this.run();
    }

    this.#onChange();
  }

  async #lookUp() {
    const failures = [];
    try {
      const { items } = await get("records", { id: this.#id }, this.#leaving);
      this.records = items;
    } catch (error) {
      this.records ??= [];
      failures.push(`The records cannot be read: ${error.message}`);
    }

    const sagas = await findSagas(this.#overview, this.#id, this.#leaving);
    this.sagas = sagas.found;
    this.#lookupFailures = [...failures, ...sagas.failures];
  }

  async #readUntil(deadline, rowLimit) {
    while (this.hasMore && Date.now() < deadline && this.#rows.size < rowLimit && !this.#leaving.aborted) {
      await this.#read(this.#sources.shift());
      this.#onChange();
    }
  }

  async #read(source) {
    try {
      const filter = { id: this.#id, partitionKey: this.#partitionKeyIn(source.stream) };
      const page = await readEvents(source, filter, this.#leaving);
      for (const row of page.rows) {
        // An entry that changes its state during the search is found twice. The later state replaces the earlier one.
        this.#rows.set(keyOf(row), row);
      }

      this.examined += page.examined;
      if (page.next) {
        // The sources take turns, so that a long stream does not use all the time.
        this.#sources.push({ ...source, cursor: page.next });
      }
    } catch (error) {
      this.#failedReads.push({ source, message: `The stream ${source.stream} cannot be read: ${error.message}` });
    }
  }

  async #repeat(failed) {
    await this.#read(failed.source);
    this.#failedReads = this.#failedReads.filter(other => other !== failed);
  }

  /** Shows the last attempt of a pending event. If the event has left that state, searches its group again. */
  async #update(row) {
    // After a failure, the row stays, and the next refresh reads it again.
    const page = await readEvents(row, { single: true }, this.#leaving).catch(() => null);
    if (page === null) {
      return;
    }

    const [current] = page.rows;
    if (current?.id === row.id) {
      this.#rows.set(keyOf(row), current);
      return;
    }

    const { stream, group } = row;
    const sources = statesAfterAttempt.flatMap(state => sourcesOf(this.#overview, state, { stream, group }));
    for (const source of sources) {
      await this.#read(source);
    }

    // The event is on a later page, or its stream has deleted it.
    if (sources.length > 0 && this.#rows.get(keyOf(row)) === row) {
      this.#rows.delete(keyOf(row));
    }
  }

  /** If a stream is partitioned like the record with this id, only one partition has to be searched. */
  #partitionKeyIn(name) {
    const streams = this.#overview.instances.flatMap(instance => instance.streams);
    const partitions = streams.find(stream => stream.name === name)?.partitions;
    if (!partitions) {
      return null;
    }

    const isShared = this.records.some(record => JSON.stringify(record.partitions) === JSON.stringify(partitions));
    return isShared ? this.#id : null;
  }
}
