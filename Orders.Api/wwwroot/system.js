import { announce } from "./announce.js";
import { poll } from "./api.js";
import { byId, h, render } from "./dom.js";
import { asBytes, asCount, asTime, asTimeSpan } from "./format.js";

const pollMilliseconds = 200;
const retryMilliseconds = 2000;
// Shows the peak value for this time, because a flash sale ends before anyone can read the number of waiting buyers.
const peakMilliseconds = 10_000;

const groupProblems = {
  Delayed: "delayed",
  NotReading: "not reading",
  Paused: "paused",
  NoInstance: "no running instance",
};

const rowHeader = (text, note) => h("th", { scope: "row" }, h("span", text), h("small", note));
const numberCell = (text, note) => h("td.number", h("span", text), h("small", note));
const roleOf = server => server.state === "up" ? server.role : server.state;

/** Shows the state of the system: leases, consumer groups, servers and regions. */
export class System {
  #onSnapshot;
  #firstTokens = new Map();
  #peaks = new Map();
  #servers = new Map();

  /** onSnapshot is called with each new state of the system. */
  constructor({ onSnapshot }) {
    this.#onSnapshot = onSnapshot;
  }

  /**
   * Polls until the returned function is called, because the products need the only stream of this window.
   * onState gets "live", "lost" or, if only operators may see the system, "closed".
   */
  follow(onState) {
    const following = new AbortController();
    this.#poll(onState, following.signal);
    return () => following.abort();
  }

  async #poll(onState, signal) {
    let shown = null;
    while (!signal.aborted) {
      const { snapshot, problem } = await readSystem();
      if (signal.aborted) {
        return;
      }
      if ([401, 403].includes(problem?.status)) {
        hideSystem();
        onState("closed");
        return;
      }

      const json = JSON.stringify(snapshot);
      if (snapshot && json !== shown) {
        this.#draw(snapshot);
      }

      shown = json;
      onState(snapshot ? "live" : "lost");
      await new Promise(resolve => setTimeout(resolve, snapshot ? pollMilliseconds : retryMilliseconds));
    }
  }

  #draw(snapshot) {
    byId("inside").ariaBusy = "false";
    this.#onSnapshot(snapshot);
    drawTable("leases", snapshot.leases.map(lease => this.#leaseRow(lease)), "No product has a lock yet.");
    drawTable("groups", snapshot.groups.map(groupRow), "There are no consumer groups yet.");
    if (snapshot.region?.isStandby) {
      // A region can have another primary when it becomes active again.
      this.#servers.clear();
    } else if (snapshot.isRedisReached) {
      this.#drawServers(snapshot.servers);
      render(byId("sentinels"), describeSentinels(snapshot.sentinels));
    }

    render(byId("failover"), describeFailover(snapshot.failover));
    drawRegion(snapshot.region);
  }

  #leaseRow({ resource, holder, waiting, fencingToken, lastFencingToken }) {
    if (!this.#firstTokens.has(resource)) {
      this.#firstTokens.set(resource, lastFencingToken);
    }

    const hasChanged = lastFencingToken !== this.#firstTokens.get(resource);
    const isBusy = holder !== null || waiting > 0;
    const hasToken = holder !== null && fencingToken !== null;
    const peak = this.#peakOf(resource, waiting);
    // A new key replaces the row, which restarts its animation.
    const key = `${resource} ${lastFencingToken}`;
    return h("tr", { "data-key": key, "data-state": isBusy && "busy", class: hasChanged && "changed" },
      rowHeader(resource),
      h("td", h("span", holder ?? "free"), h("small", hasToken && `token ${fencingToken}`)),
      numberCell(asCount(waiting), peak > waiting && `peak ${asCount(peak)}`));
  }

  /** Returns the maximum number of buyers that have waited for a lease in the last few seconds. */
  #peakOf(resource, waiting) {
    const peak = this.#peaks.get(resource);
    const isRecent = peak && Date.now() - peak.at < peakMilliseconds;
    if (isRecent && peak.waiting > waiting) {
      return peak.waiting;
    }

    this.#peaks.set(resource, { waiting, at: Date.now() });
    return waiting;
  }

  /** Also shows the servers that were listed before, because a primary does not list replicas that have stopped. */
  #drawServers(listed) {
    const addresses = new Set(listed.map(server => server.address));
    const missing = [...this.#servers.values()]
      .filter(server => !addresses.has(server.address))
      .map(server => ({ ...server, state: "gone", lagBytes: null, slots: null }));
    const servers = [...listed, ...missing];
    for (const server of servers) {
      const before = this.#servers.get(server.address);
      if (!before || roleOf(before) !== roleOf(server)) {
        announce(server.address, `${server.address}: ${roleOf(server)}.`);
      }
      this.#servers.set(server.address, server);
    }

    drawTable("servers", servers.map(serverRow), "No server has answered yet.");
  }
}

async function readSystem() {
  try {
    return { snapshot: await poll("/system") };
  } catch (problem) {
    return { problem };
  }
}

function hideSystem() {
  byId("inside").hidden = true;
  byId("inside-link").hidden = true;
  byId("sale").closest("section").hidden = true;
}

function drawTable(id, rows, emptyText) {
  const table = byId(id);
  table.hidden = rows.length === 0;
  render(table.tBodies[0], rows);

  const state = byId(`${id}-state`);
  state.hidden = rows.length > 0;
  render(state, emptyText);
}

function groupRow({ stream, group, state, lag, pending, consumers, deadLetters }) {
  const problem = groupProblems[state];
  return h("tr", { "data-key": `${stream} ${group}` },
    rowHeader(group, problem ? `${stream}: ${problem}` : stream),
    numberCell(lag === null ? "?" : asCount(lag)),
    numberCell(asCount(pending)),
    numberCell(asCount(consumers), deadLetters > 0 && `${asCount(deadLetters)} dead letters`));
}

function serverRow(server) {
  const role = roleOf(server);
  const formerRole = server.state === "gone" && `was ${server.role}`;
  return h("tr", { "data-key": server.address, "data-state": server.state },
    rowHeader(server.address, describeShard(server)),
    h("td", h("span.tag", { "data-role": role }, role), h("small", formerRole)),
    numberCell(server.lagBytes === null ? "–" : asBytes(server.lagBytes)));
}

function describeShard({ shard, slots }) {
  if (shard == null) {
    return null;
  }

  return slots == null ? `shard ${shard}` : `shard ${shard}, slots ${slots}`;
}

function describeSentinels(count) {
  if (count === null) {
    return null;
  }

  return count === 1 ? "1 Sentinel answers." : `${count} Sentinels answer.`;
}

function describeFailover(failover) {
  if (failover === null) {
    return "None since this instance was started.";
  }

  const kind = failover.isPlanned ? "Planned switchover" : "Failover";
  return `${kind} at ${asTime(failover.at)}, from ${failover.from} to ${failover.to}. ${describeBlackout(failover)}`;
}

function describeBlackout({ isOver, blackout }) {
  if (!isOver) {
    return "Being measured…";
  }

  return blackout === null ? "It held nothing up." : `It held this instance up for ${asTimeSpan(blackout)}.`;
}

function drawRegion(region) {
  byId("region").hidden = region === null;
  if (region === null) {
    return;
  }

  const before = byId("region-text").textContent;
  const text = region.isActive
    ? `${region.region} is the active region (epoch ${region.epoch}): orders are accepted here.`
    : `${region.region} refuses orders. Last active: ${region.activeRegion ?? "not known"} (epoch ${region.epoch}).`;
  render(byId("region-text"), text);
  if (before !== "" && before !== text) {
    announce("region", text);
  }
}
