import { badge, h, table } from "./dom.js";

const tones = { Waiting: "warn", Running: "info", Blocked: "bad", Outdated: "bad" };

/** Returns the table of the unfinished migrations, or nothing if there are none. */
export function migrationsOf(state) {
  const reported = state.instances.filter(instance => instance.isRunning).flatMap(instance => instance.migrations);
  if (reported.length === 0) return null;
  // All instances of a release report the same migration.
  const groups = Map.groupBy(reported, migration => `${migration.recordName} ${migration.state}`);
  const rows = [...groups].map(([key, [migration]]) => rowOf(key, migration));
  return [h("h2", "Migrations"), table(["Record type", "State", "Progress", "Blocking records"], rows)];
}

function rowOf(key, { recordName, state, description, blockingRecords }) {
  const blocking = blockingRecords.map(({ id, reason }) => h("div", h("b", id), h("small", reason)));
  return [key, h("b", recordName), badge(tones[state], state), description, blocking];
}
