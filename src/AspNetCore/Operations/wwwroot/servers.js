import { get } from "./api.js";
import { h, render } from "./dom.js";
import { count, exactTime, megabytes, time, timeSpan } from "./format.js";
import { badge, muted, table } from "./widgets.js";

export function servers(root, parameters, leaving) {
  return async () => {
    const { shards, memory, failovers } = await get("servers", {}, leaving);
    if (leaving.aborted) {
      return;
    }

    const sentinels = shards[0]?.status?.sentinels;
    const reach = sentinels != null && ` This instance reaches ${count(sentinels, "Sentinel")}.`;
    render(root,
      h("h1", "Redis servers"),
      h("p.muted", "Each primary lists the replicas that are connected to it.", reach),
      serverTable(shards, memory),
      h("h2", "Last failovers"),
      failoverTable(failovers));
  };
}

function serverTable(shards, memory) {
  return table({
    items: shards.flatMap(shard => serversOf(shard, memory)),
    keyOf: server => server.key,
    columns: [
      { title: "Server", cell: server => server.name },
      { title: "Role", cell: server => server.role },
      { title: "State", cell: server => server.state },
      { title: "Memory", isNumber: true, cell: server => server.memory },
      { title: "Behind its primary", isNumber: true, cell: server => server.lag },
    ],
    emptyText: "No server answers.",
  });
}

function serversOf({ number, slots, status, lacksReplica }, memory) {
  const shard = slots && h("small", `Shard ${number}, slots ${slots}`);
  if (!status) {
    return [{ key: number, name: [h("b", "Unknown"), shard], role: "Primary", state: badge("bad", "No answer") }];
  }

  const primary = {
    key: status.primary,
    name: [h("b", status.primary), shard],
    role: "Primary",
    state: lacksReplica ? badge("warn", "No replica") : badge("good", "Up"),
    memory: memoryOf(memory.find(reading => reading.node === status.primary)),
  };
  const replicas = status.replicas.map(replica => ({
    key: replica.address,
    name: [replica.address, slots && h("small", `Shard ${number}`)],
    role: "Replica",
    state: replica.isInSync ? badge("good", "In sync") : badge("warn", "Copying data"),
    lag: count(replica.lagBytes, "byte"),
  }));
  return [primary, ...replicas];
}

function memoryOf(reading) {
  if (!reading) {
    return muted("unknown");
  }

  const { used, max } = reading;
  if (!max) {
    return megabytes(used);
  }

  return [`${megabytes(used)} of ${megabytes(max)}`, h("small", `${Math.round(100 * used / max)}% used`)];
}

function failoverTable(failovers) {
  const kindOf = failover => failover.isPlanned ? badge("neutral", "Planned switchover") : badge("warn", "Failover");
  const delayOf = failover => failover.isOver ? timeSpan(failover.blackout) : "still measuring";
  return table({
    items: failovers,
    keyOf: failover => failover.at + failover.to,
    columns: [
      { title: "Time", cell: failover => [time(failover.at), h("small", exactTime(failover.at))] },
      { title: "Kind", cell: kindOf },
      { title: "From", cell: failover => h("code", failover.from) },
      { title: "To", cell: failover => h("code", failover.to) },
      { title: "Commands delayed for", isNumber: true, cell: delayOf },
    ],
    emptyText: "This instance has seen no failover since it started.",
  });
}
