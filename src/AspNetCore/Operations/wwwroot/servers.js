import { get } from "./api.js";
import { badge, h, render, table } from "./dom.js";
import { count, duration, exactTime, megabytes, seconds, time } from "./format.js";

export const servers = (root, parameters, signal) => async () => {
  const { shards, memory, failovers } = await get("servers", {}, signal);
  if (signal.aborted) return;
  const sentinels = shards[0]?.status?.sentinels;
  render(root, h("h1", "Redis servers"),
    h("p.muted", "Each primary lists the replicas that are connected to it.",
      sentinels != null && ` This instance reaches ${count(sentinels, "Sentinel")}.`),
    table(["Server", "Role", "State", "#Memory", "#Behind its primary"], shards.flatMap(shard => rowsOf(shard, memory)),
      "No server answers."),
    h("h2", "Last failovers"),
    table(["Time", "Kind", "From", "To", "#Commands delayed for"], failovers.map(failover => [
      failover.at + failover.to, [time(failover.at), h("small", exactTime(failover.at))],
      failover.isPlanned ? badge("neutral", "Planned switchover") : badge("warn", "Failover"),
      h("code", failover.from), h("code", failover.to), !failover.isOver ? "still measuring" : duration(seconds(failover.blackout))]),
    "This instance has seen no failover since it started."));
};

function memoryOf({ used, max } = {}) {
  if (used === undefined) return h("span.muted", "unknown");
  return max > 0 ? [`${megabytes(used)} of ${megabytes(max)}`, h("small", `${Math.round(100 * used / max)}% used`)] : megabytes(used);
}

function rowsOf({ number, slots, status, lacksReplica }, memory) {
  const shard = slots && h("small", `Shard ${number}, slots ${slots}`);
  return !status ? [[number, [h("b", "Unknown"), shard], "Primary", badge("bad", "No answer"), "", ""]] : [
    [status.primary, [h("b", status.primary), shard], "Primary",
      lacksReplica ? badge("warn", "No replica") : badge("good", "Up"),
      memoryOf(memory.find(reading => reading.node === status.primary)), ""],
    ...status.replicas.map(replica => [replica.address, [replica.address, slots && h("small", `Shard ${number}`)], "Replica",
      replica.isInSync ? badge("good", "In sync") : badge("warn", "Copying data"), "", count(replica.lagBytes, "byte")]),
  ];
}
