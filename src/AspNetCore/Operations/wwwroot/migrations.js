import { h } from "./dom.js";
import { linkTo } from "./navigation.js";
import { badge, errorBanner, table } from "./widgets.js";

const tones = { Waiting: "warn", Running: "info", Blocked: "bad", Outdated: "bad" };

const columns = [
  { title: "Record type", cell: migration => h("b", migration.recordName) },
  { title: "State", cell: migration => badge(tones[migration.state], migration.state) },
  { title: "Progress", cell: migration => migration.description },
  { title: "Blocking records", cell: migration => migration.blockingRecords.map(describeRecord) },
];

const describeRecord = ({ id, reason }) => h("div", h("a", { href: linkTo("story", { id }) }, id), h("small", reason));
const keyOf = migration => `${migration.recordName} ${migration.state}`;

/** Returns the unfinished migrations and projections. All instances of a release report the same ones. */
export function unfinishedOf(state) {
  const reported = state.instances.filter(instance => instance.isRunning).flatMap(instance => instance.migrations);
  return [...Map.groupBy(reported, keyOf).values()].map(reports => reports[0]);
}

/** Returns the table of the unfinished migrations and projections, or nothing if there are none. */
export function migrationsOf(state) {
  const items = unfinishedOf(state);
  return items.length > 0 && [h("h2", "Migrations and projections"), table({ items, keyOf, columns })];
}

/** Returns a banner for each migration or projection that the record with an id blocks. */
export function blocksOf(state, id) {
  return unfinishedOf(state).flatMap(({ recordName, blockingRecords }) => blockingRecords
    .filter(record => record.id === id)
    .map(({ reason }) => errorBanner(`This record blocks ${recordName}: ${reason}`)));
}
