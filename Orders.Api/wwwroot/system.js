import { announce } from "./announce.js";
import { byId, element, mark, setText } from "./dom.js";
import { asBytes, asCount, asTime, asTimeSpan } from "./format.js";
import { follow } from "./stream.js";

// Longer than the interval between heartbeats, which is 15 seconds.
const silenceMilliseconds = 25_000;
// Shows the peak value for this time, because a flash sale ends before anyone can read the number of waiting buyers.
const peakMilliseconds = 10_000;

const groupProblems = { Delayed: "delayed", NotReading: "not reading", Paused: "paused", NoInstance: "no running instance" };

/** Shows the state of the system: leases, consumer groups, servers and regions. */
export class System {
  #onSnapshot;
  #tokens = new Map();
  #peaks = new Map();
  #servers = new Map();
  #said = {};

  /** onSnapshot is called with each new state of the system. */
  constructor({ onSnapshot }) {
    this.#onSnapshot = onSnapshot;
  }

  follow(onState) {
    return follow("/system/stream", {
      onState: state => {
        // Hides this part of the page if the service shows it only to operators.
        byId("inside").hidden = byId("inside-link").hidden = state === "closed";
        byId("sale").closest("section").hidden = state === "closed";
        onState(state);
      },
      silence: silenceMilliseconds,
      on: { system: snapshot => this.#draw(snapshot), heartbeat: () => {} },
    });
  }

  #draw(snapshot) {
    byId("inside").setAttribute("aria-busy", "false");
    this.#onSnapshot(snapshot);
    // A region can have another primary when it becomes active again.
    if (snapshot.region?.isStandby) this.#servers.clear();
    this.#drawLeases(snapshot.leases);
    this.#drawGroups(snapshot.groups);
    if (snapshot.isRedisReached) this.#drawServers(this.#withLost(snapshot.servers), snapshot.sentinels);
    this.#drawFailover(snapshot.failover);
    this.#drawRegion(snapshot.region);
  }

  /** Returns the maximum number of buyers that have waited for a lease in the last few seconds. */
  #peakOf({ resource, waiting }) {
    const peak = this.#peaks.get(resource);
    if (peak && peak.waiting > waiting && Date.now() - peak.at < peakMilliseconds) return peak.waiting;
    this.#peaks.set(resource, { waiting, at: Date.now() });
    return waiting;
  }

  /** Adds servers that were listed before, because a primary does not list replicas that have stopped. */
  #withLost(servers) {
    const known = new Set(servers.map(server => server.address));
    for (const server of servers) this.#servers.set(server.address, server);
    return [...servers, ...[...this.#servers.values()].filter(server => !known.has(server.address))
      .map(server => ({ ...server, state: "gone", lagBytes: null, slots: null }))];
  }

  #drawLeases(leases) {
    table("leases", leases, lease => lease.resource, "No product has a lock yet.", (row, lease) => {
      const isHeld = lease.holder !== null;
      row.dataset.state = isHeld || lease.waiting > 0 ? "busy" : "";
      cell(row, 0, lease.resource);
      cell(row, 1, isHeld ? lease.holder : "free", isHeld && lease.fencingToken !== null ? `token ${lease.fencingToken}` : "");
      cell(row, 2, asCount(lease.waiting), this.#peakOf(lease) > lease.waiting ? `peak ${asCount(this.#peakOf(lease))}` : "");
      const last = this.#tokens.get(lease.resource);
      if (last !== undefined && last !== lease.lastFencingToken) mark(row);
      this.#tokens.set(lease.resource, lease.lastFencingToken);
    });
  }

  #drawGroups(groups) {
    table("groups", groups, group => `${group.stream} ${group.group}`, "There are no consumer groups yet.", (row, group) => {
      cell(row, 0, group.group, [group.stream, groupProblems[group.state]].filter(Boolean).join(": "));
      cell(row, 1, group.lag === null ? "?" : asCount(group.lag));
      cell(row, 2, asCount(group.pending));
      cell(row, 3, asCount(group.consumers), group.deadLetters > 0 ? `${asCount(group.deadLetters)} dead letters` : "");
    });
  }

  #drawServers(servers, sentinels) {
    table("servers", servers, server => server.address, "No server has answered yet.", (row, server) => {
      row.dataset.state = server.state;
      cell(row, 0, server.address,
        server.shard == null ? "" : server.slots == null ? `shard ${server.shard}` : `shard ${server.shard}, slots ${server.slots}`);
      const isGone = server.state === "gone";
      const role = server.state === "up" ? server.role : server.state;
      if (row.cells[1].childElementCount === 0) row.cells[1].append(element("span", "", { class: "tag" }), element("small"));
      const [tag, before] = row.cells[1].children;
      if (setText(tag, role)) announce(server.address, `${server.address}: ${role}.`);
      setText(before, isGone ? `was ${server.role}` : "");
      tag.dataset.role = role;
      cell(row, 2, server.lagBytes === null ? "–" : asBytes(server.lagBytes));
    });
    setText(byId("sentinels"), sentinels === null ? "" : sentinels === 1 ? "1 Sentinel answers." : `${sentinels} Sentinels answer.`);
  }

  #drawFailover(failover) {
    let text = "None since this instance was started.";
    if (failover !== null) {
      const cost = !failover.isOver ? "Being measured…" : failover.blackout === null ? "It held nothing up."
        : `It held this instance up for ${asTimeSpan(failover.blackout)}.`;
      text = `${failover.isPlanned ? "Planned switchover" : "Failover"} at ${asTime(failover.at)}, `
        + `from ${failover.from} to ${failover.to}. ${cost}`;
    }
    setText(byId("failover"), text);
  }

  #drawRegion(region) {
    byId("region").hidden = region === null;
    if (region === null) return;
    const text = region.isActive ? `${region.region} is the active region (epoch ${region.epoch}): orders are accepted here.`
      : `${region.region} refuses orders. Last active: ${region.activeRegion ?? "not known"} (epoch ${region.epoch}).`;
    if (setText(byId("region-text"), text) && this.#said.region !== undefined) announce("region", text);
    this.#said.region = text;
  }
}

/** Updates the rows of a table by their keys. Keeps unchanged rows, so that text stays selected and is not announced again. */
function table(id, items, keyOf, emptyText, draw) {
  const node = byId(id);
  const state = byId(`${id}-state`);
  node.hidden = items.length === 0;
  state.hidden = items.length > 0;
  setText(state, emptyText);
  const body = node.tBodies[0];
  const rows = new Map([...body.rows].map(row => [row.dataset.key, row]));
  items.forEach((item, i) => {
    const key = keyOf(item);
    let row = rows.get(key);
    rows.delete(key);
    if (!row) {
      row = element("tr", "", { "data-key": key });
      [...node.tHead.rows[0].cells].forEach((head, column) => {
        row.append(element(column === 0 ? "th" : "td", "", column === 0 ? { scope: "row" } : { class: head.className }));
      });
    }
    if (body.rows[i] !== row) body.insertBefore(row, body.rows[i] ?? null);
    draw(row, item);
  });
  for (const row of rows.values()) row.remove();
}

/** Sets a cell's text, and a smaller text below it. */
function cell(row, column, text, below = "") {
  const node = row.cells[column];
  if (!node.firstElementChild) node.append(element("span"), element("small"));
  setText(node.children[0], text);
  setText(node.children[1], below);
}
