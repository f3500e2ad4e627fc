import { h } from "./dom.js";
import { badge, table } from "./widgets.js";

const tones = { Waiting: "warn", Running: "info", Blocked: "bad", Outdated: "bad" };

const columns = [
  { title: "Record type", cell: migration => h("b", migration.recordName) },
  { title: "State", cell: migration => badge(tones[migration.state], migration.state) },
  { title: "Progress", cell: migration => migration.description },
  { title: "Blocking records", cell: migration => migration.blockingRecords.map(describeRecord) },
];

const describeRecord = ({ id, reason }) => h("div", h("b", id), h("small", reason));
const keyOf = migration => `${migration.recordName} ${migration.state}`;

/** Returns the table of the unfinished migrations and projections, or nothing if there are none. */
export function migrationsOf(state) {
  const reported = state.instances.filter(instance => instance.isRunning).flatMap(instance => instance.migrations);
  if (reported.length === 0) {
    return null;
  }

  // All instances of a release report the same migration.
  const groups = Map.groupBy(reported, keyOf);
  const items = [...groups.values()].map(reports => reports[0]);
  return [h("h2", "Migrations and projections"), table({ items, keyOf, columns })];
}
