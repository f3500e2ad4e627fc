import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { badge, button, h, linkTo, render, table } from "./dom.js";
import { count, duration, number, seconds, sum } from "./format.js";
import { instancesOf } from "./services.js";

const maxSamples = 90;
const samples = new Map();
const groupStates = {
  UpToDate: ["good", "Up to date"],
  Working: ["info", "Working"],
  Delayed: ["warn", "Delayed"],
  NotReading: ["bad", "Not reading"],
  Paused: ["warn", "Paused"],
  NoInstance: ["bad", "No instance"],
};

const groupsOf = state => state.streams.flatMap(stream => stream.groups).map(group => {
  const known = instancesOf(state, group);
  // The number of instances is unknown if their status reports cannot be read.
  const instances = state.instancesError ? null : group.consumers;
  return { ...group, instances, services: [...new Set(known.map(instance => instance.service))] };
});
const keyOf = group => JSON.stringify([group.stream, group.group]);

export function recordSample(state) {
  for (const group of groupsOf(state)) {
    samples.set(keyOf(group), [...samples.get(keyOf(group)) ?? [], (group.lag ?? 0) + group.pending].slice(-maxSamples));
  }
}

export function overview(root, parameters, signal) {
  let others = [];
  return async state => {
    // Redis can fail for some queries only, so show the streams without waiting for the rest.
    if (!root.hasChildNodes()) draw(root, state, others, false);
    others = await readOtherFindings(signal);
    if (!signal.aborted) draw(root, state, others, true);
  };
}

async function readOtherFindings(signal) {
  try {
    const { items } = await get("findings", {}, signal);
    return items;
  } catch (error) {
    return [{ isSevere: true, text: `Servers, processes and jobs cannot be read: ${error.message}`, view: "servers" }];
  }
}

function findingOf({ isSevere, text, view, parameters }) {
  const href = linkTo(view, parameters ?? {});
  return h(isSevere ? "li.bad" : "li.warn", { "data-key": href }, h("a", { href }, text));
}

function draw(root, state, others, isComplete) {
  const groups = groupsOf(state);
  const findings = [...state.findings, ...others];
  // A zero would look healthy while Redis is unavailable.
  const figureOf = value => !state.streams.some(stream => stream.error) ? number(value) : value > 0 ? `${number(value)}+` : "?";
  const tile = (title, name, value, explanation) => h(`a.card.tile${name === "dead" && value > 0 ? ".alarm" : ""}`,
    { href: linkTo("events", { state: name }) }, h("span", title), h("b", figureOf(value)), h("small", explanation));
  render(root,
    h("h1", findings.length > 0 ? `${count(findings.length, "thing")} to look at` : isComplete ? "No problem found" : "Checking…"),
    h("ul.findings", findings.map(findingOf)),
    h("div.tiles",
      tile("Dead", "dead", sum(state.streams, stream => stream.dead), "not retried any more"),
      tile("Pending", "pending", sum(groups, group => group.pending), "being handled or retried"),
      tile("Waiting", "waiting", sum(groups, group => group.lag), "not delivered yet"),
      tile("Scheduled", "scheduled", sum(state.streams, stream => stream.scheduled), "due at a later time")),
    h("h2", "Consumer groups"),
    table(["Group", "State", "#Instances", "#Waiting (lag)", "#Pending", "#Oldest pending", "Backlog trend", ...state.mayAct ? ["Action"] : []],
      groups.map(group => rowOf(group, state.mayAct)), "No consumer group was found."),
    keysOf(state));
}

/** Returns the table of the largest and the paused fairness keys, or nothing if there are none. */
function keysOf(state) {
  const backlogs = state.streams.flatMap(stream => stream.backlogs.map(backlog => ({ ...backlog, stream: stream.name })));
  if (backlogs.length === 0) return null;
  const columns = ["Fairness key", "Group", "State", "#Unfinished", ...state.mayAct ? ["Action"] : []];
  return [h("h2", "Largest keys"), table(columns, backlogs.map(backlog => keyRowOf(backlog, state.mayAct)))];
}

function keyRowOf({ stream, group, key, count: size, isPaused }, mayAct) {
  const selection = { stream, group, key };
  const name = key || "(no key)";
  const subject = `${name} in ${group}`;
  const [verb, action, outcome] = isPaused ? ["Resume", "resume", "resumed"] : ["Pause", "pause", "paused"];
  const deleteBacklog = async () => {
    const consequence = `The group ${group} will never handle these events, about ${number(size)} now. This cannot be undone.`;
    if (await confirmed(`Delete the backlog of ${name}?`, consequence, "Delete")) {
      await act("keys/delete", selection, `The backlog of ${name} is deleted.`);
    }
  };
  const actions = [
    button(verb, () => act(`keys/${action}`, selection, `The key ${name} is ${outcome}.`), { subject }), " ",
    button("Delete backlog", deleteBacklog, { subject, tone: "danger" })];
  return [JSON.stringify(selection), h("b", name), [group, h("small", stream)],
    isPaused ? badge("warn", "Paused") : badge("info", "Working"), number(size), ...mayAct ? [actions] : []];
}

function rowOf(group, mayAct) {
  const selection = { stream: group.stream, group: group.group };
  const figure = (value, state) => value === 0 ? h("span.muted", "0")
    : h("a", { href: linkTo("events", { state, ...selection }), "aria-label": `${number(value)} ${state}` }, number(value));
  const [verb, action, outcome] = group.isPaused ? ["Resume", "resume", "resumed"] : ["Pause", "pause", "paused"];
  return [keyOf(group), [h("b", group.group), h("small", group.stream)], badge(...groupStates[group.state]),
    [number(group.instances), h("small", group.services.join(", "))], figure(group.lag, "waiting"),
    figure(group.pending, "pending"), group.oldestPendingAge ? duration(seconds(group.oldestPendingAge)) : h("span.muted", "none"),
    graph(samples.get(keyOf(group))),
    ...mayAct ? [button(verb, () => act(`groups/${action}`, selection, `The group ${group.group} is ${outcome} in all instances.`),
      { subject: `${group.group} of ${group.stream}`, tone: group.isPaused ? "primary" : "plain" })] : []];
}

function graph(values) {
  const [width, height, top] = [160, 30, Math.max(...values)];
  // Until there are enough samples, they are stretched over the whole width.
  const drawn = values.length > 1 ? values : [top, top];
  const points = drawn.map((value, i) => `${i * width / (drawn.length - 1)},${height - 2 - value / Math.max(top, 5) * (height - 6)}`);
  return h(`svg.graph${top === 0 ? ".flat" : ""}`, { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", role: "img",
    "aria-label": `From ${number(values[0])} to ${number(values.at(-1))}, at most ${number(top)}` },
    h("polygon", { points: `0,${height} ${points.join(" ")} ${width},${height}` }), h("polyline", { points: points.join(" ") }));
}
