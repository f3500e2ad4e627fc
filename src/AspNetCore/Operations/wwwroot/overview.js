import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { badge, button, h, linkTo, render, table } from "./dom.js";
import { count, duration, number, seconds, sum } from "./format.js";
import { jobProblem, readJobs } from "./jobs.js";
import { processFindings } from "./processes.js";
import { instancesOf, serviceFindings } from "./services.js";

const maxSamples = 90;
const maxErrors = 3;
const lateSeconds = 30;
const samples = new Map();

const groupsOf = state => state.streams.flatMap(stream => stream.groups ?? []).map(group => {
  const known = instancesOf(state, group);
  // The number of instances is unknown if their status reports cannot be read.
  const instances = state.instancesError ? null : known.filter(instance => instance.isRunning).length;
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
  let errors = new Map();
  return async state => {
    // Redis can fail for some queries only, so show the streams without waiting for the rest.
    if (!root.hasChildNodes()) draw(root, state, errors, others, false);
    others = await otherFindings(state, signal).catch(error => [["bad", `Jobs and servers cannot be read: ${error.message}`, "#servers"]]);
    errors = await lastErrors(state, signal);
    if (!signal.aborted) draw(root, state, errors, others, true);
  };
}

function draw(root, state, errors, others, isComplete) {
  const groups = groupsOf(state);
  const findings = [...serviceFindings(state), ...streamFindings(state, errors), ...others];
  // A zero would look healthy while Redis is unavailable.
  const figureOf = value => !state.streams.some(stream => stream.error) ? number(value) : value > 0 ? `${number(value)}+` : "?";
  const tile = (title, name, value, explanation) => h(`a.card.tile${name === "dead" && value > 0 ? ".alarm" : ""}`,
    { href: linkTo("events", { state: name }) }, h("span", title), h("b", figureOf(value)), h("small", explanation));
  render(root,
    h("h1", findings.length > 0 ? `${count(findings.length, "thing")} to look at` : isComplete ? "No problem found" : "Checking…"),
    h("ul.findings", findings.map(([tone, text, href]) => h(`li.${tone}`, { "data-key": href }, h("a", { href }, text)))),
    h("div.tiles",
      tile("Dead", "dead", sum(state.streams, stream => stream.dead), "not retried any more"),
      tile("Pending", "pending", sum(groups, group => group.pending), "being handled or retried"),
      tile("Waiting", "waiting", sum(groups, group => group.lag), "not delivered yet"),
      tile("Scheduled", "scheduled", sum(state.streams, stream => stream.scheduled), "due at a later time")),
    h("h2", "Consumer groups"),
    table(["Group", "State", "#Instances", "#Waiting", "#Pending", "#Oldest pending", "Backlog trend", ...state.mayAct ? ["Action"] : []],
      groups.map(group => rowOf(group, state.mayAct)), "No consumer group was found."),
    keysOf(state));
}

/** Returns the table of the largest and the paused fairness keys, or nothing if there are none. */
function keysOf(state) {
  const backlogs = state.streams.flatMap(stream => (stream.backlogs ?? []).map(backlog => ({ ...backlog, stream: stream.name })));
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
  return [keyOf(group), [h("b", group.group), h("small", group.stream)], badge(...conditionOf(group)),
    [number(group.instances), h("small", group.services.join(", "))], figure(group.lag, "waiting"),
    figure(group.pending, "pending"), group.oldestPendingAge ? duration(seconds(group.oldestPendingAge)) : h("span.muted", "none"),
    graph(samples.get(keyOf(group))),
    ...mayAct ? [button(verb, () => act(`groups/${action}`, selection, `The group ${group.group} is ${outcome} in all instances.`),
      { subject: `${group.group} of ${group.stream}`, tone: group.isPaused ? "primary" : "plain" })] : []];
}

/** Returns the style and label for a group's state. For a problem, adds a description and the state of the affected events. */
function conditionOf(group) {
  const [waiting, age] = [`${group.lag === null ? "many events" : count(group.lag, "event")} waiting`, seconds(group.oldestPendingAge)];
  if (group.instances === 0) {
    // The warning about a stopped service lists its groups, so an idle group needs no separate warning.
    const isCovered = group.services.length > 0 && group.lag === 0 && group.pending === 0;
    return ["bad", "No instance", !isCovered && `has no running instance, and ${waiting}`, "waiting"];
  }
  if (group.isPaused) return ["warn", "Paused", `is paused, with ${waiting}`, "waiting"];
  if (age > lateSeconds) return ["warn", "Delayed", `has not finished an event that is ${duration(age)} old`, "pending"];
  if (group.lag !== 0 && (group.consumers === 0 || seconds(group.silentFor) > lateSeconds)) {
    return ["bad", "Not reading", `has ${waiting}, but no instance reads. Check its service`, "waiting"];
  }
  return group.lag !== 0 || group.pending > 0 ? ["info", "Working"] : ["good", "Up to date"];
}

/** Returns the last error of the oldest pending event, for the first few groups that are delayed. */
async function lastErrors(state, signal) {
  const delayed = groupsOf(state).filter(group => conditionOf(group)[1] === "Delayed").slice(0, maxErrors);
  return new Map(await Promise.all(delayed.map(async ({ stream, group }) => {
    // If this request fails, the overview still shows the warning and its link, but no error text.
    const page = await get("events", { stream, group, state: "pending", single: true }, signal).catch(() => null);
    return [keyOf({ stream, group }), page?.items[0]?.error?.slice(0, 200)];
  })));
}

function* streamFindings(state, errors) {
  for (const { name, error, dead } of state.streams) {
    if (error) yield ["bad", `The stream ${name} cannot be read: ${error}`, linkTo("servers", { stream: name })];
    if (dead > 0) yield ["bad", `The stream ${name} has ${count(dead, "dead letter")}`, linkTo("events", { state: "dead", stream: name })];
  }
  for (const { stream, group, ...status } of groupsOf(state)) {
    const [tone, , description, affected] = conditionOf(status);
    if (!description) continue;
    const error = errors.get(keyOf({ stream, group }));
    const text = `The group ${group} of ${stream} ${description}${error ? `. Its last error: ${error}` : ""}`;
    yield [tone, text, linkTo("events", { state: affected, stream, group })];
  }
}

async function otherFindings(state, signal) {
  const [{ shards }, jobs] = await Promise.all([get("servers", {}, signal), readJobs(state, 1, signal)]);
  const troubled = jobs.items.filter(jobProblem);
  return [
    ...shards.length === 0 || shards.some(shard => !shard.status) ? [["bad", "A Redis primary does not answer", "#servers"]] : [],
    ...await processFindings(state, signal).catch(error => [["bad", `Processes cannot be read: ${error.message}`, "#processes"]]),
    ...troubled.length > 0 ? [["warn", `The job ${troubled[0].name} ${jobProblem(troubled[0])}`
      + (troubled.length > 1 ? `, and there are problems with ${count(troubled.length - 1, "other job")}` : ""), "#jobs"]] : [],
  ];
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
