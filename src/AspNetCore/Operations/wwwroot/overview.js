import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { h, render } from "./dom.js";
import { haveSameGroup } from "./event.js";
import { count, number, sum, timeSpan } from "./format.js";
import { linkTo } from "./navigation.js";
import { badge, button, muted, table } from "./widgets.js";

const maxSamples = 90;
const samples = new Map();
const groupStates = {
  UpToDate: { tone: "good", text: "Up to date" },
  Working: { tone: "info", text: "Working" },
  Delayed: { tone: "warn", text: "Delayed" },
  NotReading: { tone: "bad", text: "Not reading" },
  Paused: { tone: "warn", text: "Paused" },
  Unused: { tone: "info", text: "Unused version" },
  NoInstance: { tone: "bad", text: "No instance" },
};
const pause = { verb: "Pause", action: "pause", outcome: "paused", tone: "plain" };
const resume = { verb: "Resume", action: "resume", outcome: "resumed", tone: "primary" };

const groupsOf = state => state.streams.flatMap(stream => stream.groups);
const keyOf = group => JSON.stringify([group.stream, group.group]);
const nameOfKey = key => key || "(no key)";

export function recordSample(state) {
  for (const group of groupsOf(state)) {
    const earlier = samples.get(keyOf(group)) ?? [];
    const backlog = (group.lag ?? 0) + group.pending;
    samples.set(keyOf(group), [...earlier, backlog].slice(-maxSamples));
  }
}

export function overview(root, parameters, leaving) {
  return async state => {
    // Redis can fail for some queries only, so show the streams without waiting for the rest.
    if (!root.hasChildNodes()) {
      draw(root, state, state.findings, "Checking…");
    }

    const others = await readOtherFindings(leaving);
    if (!leaving.aborted) {
      draw(root, state, [...state.findings, ...others], "No problem found");
    }
  };
}

async function readOtherFindings(signal) {
  try {
    const { items } = await get("findings", {}, signal);
    return items;
  } catch (error) {
    return [{ isSevere: true, text: `Servers, sagas and jobs cannot be read: ${error.message}`, view: "servers" }];
  }
}

function draw(root, state, findings, titleWithoutFindings) {
  render(root,
    h("h1", findings.length > 0 ? `${count(findings.length, "thing")} to look at` : titleWithoutFindings),
    h("ul.findings", findings.map(findingOf)),
    tilesOf(state),
    h("h2", "Consumer groups"),
    groupTable(state),
    keyTable(state),
    h("h2", "Streams"),
    streamTable(state));
}

function findingOf({ isSevere, text, view, parameters }) {
  const href = linkTo(view, parameters ?? {});
  return h(isSevere ? "li.bad" : "li.warn", { "data-key": href }, h("a", { href }, text));
}

function tilesOf(state) {
  const groups = groupsOf(state);
  const isComplete = state.streams.every(stream => !stream.error);
  return h("div.tiles",
    tile("Dead", "dead", sum(state.streams, stream => stream.dead), "not retried any more"),
    tile("Pending", "pending", sum(groups, group => group.pending), "being handled or retried"),
    tile("Waiting", "waiting", sum(groups, group => group.lag), "not delivered yet"),
    tile("Scheduled", "scheduled", sum(state.streams, stream => stream.scheduled), "due at a later time"));

  function tile(title, eventState, value, explanation) {
    const isAlarm = eventState === "dead" && value > 0;
    const attributes = { class: isAlarm && "alarm", href: linkTo("events", { state: eventState }) };
    return h("a.card.tile", attributes, h("span", title), h("b", figureOf(value)), h("small", explanation));
  }

  function figureOf(value) {
    if (isComplete) {
      return number(value);
    }

    // A zero would look healthy while Redis is unavailable.
    return value > 0 ? `${number(value)}+` : "?";
  }
}

function groupTable(state) {
  const ageOf = group => group.oldestPendingAge ? timeSpan(group.oldestPendingAge) : muted("none");
  return table({
    items: groupsOf(state),
    keyOf,
    columns: [
      { title: "Group", cell: group => [h("b", group.group), h("small", group.stream)] },
      { title: "State", cell: group => stateBadge(group.state) },
      { title: "Instances", isNumber: true, cell: group => instancesOf(group, state) },
      { title: "Waiting (lag)", isNumber: true, cell: group => eventsLink(group, "waiting", group.lag) },
      { title: "Pending", isNumber: true, cell: group => eventsLink(group, "pending", group.pending) },
      { title: "Oldest pending", isNumber: true, cell: ageOf },
      { title: "Backlog trend", cell: group => graph(samples.get(keyOf(group))) },
      state.mayAct && { title: "Action", cell: group => group.isExternal ? muted("none") : groupAction(group) },
    ],
    emptyText: "No consumer group was found.",
  });
}

function streamTable(state) {
  return table({
    items: state.streams.filter(stream => !stream.error),
    keyOf: stream => stream.name,
    columns: [
      { title: "Stream", cell: stream => h("b", stream.name) },
      { title: "Keys in Redis", cell: stream => h("code", stream.keys.join(" … ")) },
      { title: "Entries", isNumber: true, cell: stream => number(stream.length) },
    ],
    emptyText: "No stream was found.",
  });
}

function stateBadge(name) {
  const { tone, text } = groupStates[name];
  return badge(tone, text);
}

/** Returns the number of a group's instances, and the names of its services, including those that have stopped. */
function instancesOf(group, state) {
  if (group.isExternal) {
    return [number(group.consumers), h("small", "another program")];
  }

  const instances = state.instances.filter(instance => instance.groups.some(own => haveSameGroup(own, group)));
  const services = new Set(instances.map(instance => instance.service));
  const running = state.instancesError ? "unknown" : number(group.consumers);
  return [running, h("small", [...services].join(", "))];
}

function eventsLink({ stream, group }, state, size) {
  if (size === 0) {
    return muted("0");
  }

  const href = linkTo("events", { state, stream, group });
  return h("a", { href, "aria-label": `${number(size)} ${state}` }, number(size));
}

function groupAction({ stream, group, isPaused }) {
  const { verb, action, outcome, tone } = isPaused ? resume : pause;
  const send = () => act(`groups/${action}`, { stream, group }, `The group ${group} is ${outcome} in all instances.`);
  return button(verb, send, { subject: `${group} of ${stream}`, tone });
}

/** Returns the table of the largest and the paused fairness keys, or nothing if there are none. */
function keyTable(state) {
  const items = state.streams.flatMap(stream => stream.backlogs.map(backlog => ({ ...backlog, stream: stream.name })));
  if (items.length === 0) {
    return null;
  }

  const list = table({
    items,
    keyOf: ({ stream, group, key }) => JSON.stringify({ stream, group, key }),
    columns: [
      { title: "Fairness key", cell: backlog => h("b", nameOfKey(backlog.key)) },
      { title: "Group", cell: backlog => [backlog.group, h("small", backlog.stream)] },
      { title: "State", cell: backlog => stateBadge(backlog.isPaused ? "Paused" : "Working") },
      { title: "Unfinished", isNumber: true, cell: backlog => number(backlog.count) },
      state.mayAct && { title: "Action", cell: keyActions },
    ],
  });
  return [h("h2", "Largest keys"), list];
}

function keyActions({ stream, group, key, count: size, isPaused }) {
  const selection = { stream, group, key };
  const name = nameOfKey(key);
  const subject = `${name} in ${group}`;
  const { verb, action, outcome } = isPaused ? resume : pause;
  return [
    button(verb, () => act(`keys/${action}`, selection, `The key ${name} is ${outcome}.`), { subject }),
    " ",
    button("Delete backlog", deleteBacklog, { subject, tone: "danger" }),
  ];

  async function deleteBacklog() {
    const consequence = `The group ${group} will never handle these events, about ${number(size)} now. `
      + "This cannot be undone.";
    if (await confirmed(`Delete the backlog of ${name}?`, consequence, "Delete")) {
      await act("keys/delete", selection, `The backlog of ${name} is deleted.`);
    }
  }
}

function graph(values) {
  const width = 160;
  const height = 30;
  const max = Math.max(...values);
  // Until there are enough samples, they are stretched over the whole width.
  const drawn = values.length > 1 ? values : [max, max];
  const points = drawn.map(pointOf).join(" ");
  const attributes = {
    class: max === 0 && "flat",
    viewBox: `0 0 ${width} ${height}`,
    preserveAspectRatio: "none",
    role: "img",
    "aria-label": `From ${number(values[0])} to ${number(values.at(-1))}, at most ${number(max)}`,
  };
  return h("svg.graph", attributes,
    h("polygon", { points: `0,${height} ${points} ${width},${height}` }),
    h("polyline", { points }));

  function pointOf(value, index) {
    const share = value / Math.max(max, 5);
    const x = index * width / (drawn.length - 1);
    const y = height - 2 - share * (height - 6);
    return `${x},${y}`;
  }
}
