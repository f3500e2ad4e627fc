import { get } from "./api.js";
import { h, render } from "./dom.js";
import { figureOf, haveSameGroup, streamFailuresOf } from "./event.js";
import { count, endOfWait, number, timeSpan } from "./format.js";
import { groupsOf, isStopped, pauseButton, resumeButton } from "./groups.js";
import { keysOf } from "./keys.js";
import { unfinishedOf } from "./migrations.js";
import { linkTo, onOutdated } from "./navigation.js";
import { badge, muted, numberLink, table } from "./widgets.js";

const maxSamples = 90;
const samples = new Map();
const groupStates = {
  UpToDate: { tone: "good", text: "Up to date" },
  Working: { tone: "info", text: "Working" },
  Delayed: { tone: "info", text: "Delayed" },
  NotReading: { tone: "bad", text: "Not reading" },
  Paused: { tone: "warn", text: "Paused" },
  Unused: { tone: "info", text: "Unused version" },
  NoInstance: { tone: "bad", text: "No instance" },
};
const buildStates = {
  Waiting: { tone: "info", text: "Building" },
  Running: { tone: "info", text: "Building" },
  Blocked: { tone: "bad", text: "Blocked" },
  Outdated: { tone: "bad", text: "Outdated" },
};
// From the most to the least severe.
const findingTones = { Failure: "bad", Warning: "warn", Notice: "info" };

const keyOf = group => JSON.stringify([group.stream, group.group]);

export function recordSample(state) {
  for (const group of groupsOf(state)) {
    const earlier = samples.get(keyOf(group)) ?? [];
    const backlog = (group.lag ?? 0) + group.pending;
    samples.set(keyOf(group), [...earlier, backlog].slice(-maxSamples));
  }
}

export function overview(root, parameters, leaving) {
  let latest;
  let others = [];
  let isCurrent = false;
  onOutdated(showAsOutdated, leaving);
  return refresh;

  async function refresh(state) {
    // Redis can fail for some queries only, so show the streams without waiting for the rest.
    latest = state;
    show();
    others = await readOtherFindings(leaving);
    isCurrent = true;
    if (!leaving.aborted) {
      show();
    }
  }

  function showAsOutdated() {
    isCurrent = false;
    if (latest) {
      show();
    }
  }

  function show() {
    const hasLooked = isCurrent && streamFailuresOf(latest).length === 0;
    draw(root, latest, merge(latest.findings, others), hasLooked ? "No problem found" : "Checking…");
  }
}

async function readOtherFindings(signal) {
  try {
    const { items } = await get("findings", {}, signal);
    return items;
  } catch (error) {
    const text = `Servers, sagas and jobs cannot be read: ${error.message}`;
    return [{ severity: "Failure", key: "outage", text, view: "servers", parameters: {}, services: [] }];
  }
}

/** Both queries can find the same trouble, such as an outage. */
function merge(findings, others) {
  const keys = new Set(findings.map(finding => finding.key));
  const rankOf = finding => Object.keys(findingTones).indexOf(finding.severity);
  return [...findings, ...others.filter(other => !keys.has(other.key))].sort((a, b) => rankOf(a) - rankOf(b));
}

function draw(root, state, findings, titleWithoutFindings) {
  render(root,
    h("h1", findings.length > 0 ? `${count(findings.length, "thing")} to look at` : titleWithoutFindings),
    h("ul.findings", findings.map(findingOf)),
    tilesOf(state),
    h("h2", "Consumer groups"),
    groupTable(state),
    keysOf(state),
    h("h2", "Streams"),
    streamTable(state));
}

function findingOf({ severity, key, text, remedy, runbook, runbookUrl, view, parameters, services }) {
  const hints = [
    remedy,
    runbook && !runbookUrl && `See docs/guides/runbooks.md#${runbook}.`,
    services.length > 0 && `Reported by ${services.join(", ")}.`,
  ].filter(Boolean);
  const link = runbookUrl && [" ", h("a", { href: runbookUrl, target: "_blank", rel: "noopener" }, "Open the runbook")];
  return h(`li.${findingTones[severity]}`, { "data-key": key },
    h("a", { href: linkTo(view, parameters) }, text),
    (hints.length > 0 || link) && h("p", hints.join(" "), link));
}

function tilesOf(state) {
  return h("div.tiles",
    tile("Dead", "dead", "not retried any more"),
    tile("Pending", "pending", "being handled or retried"),
    tile("Waiting", "waiting", "for their turn"),
    tile("Scheduled", "scheduled", "due at a later time"));

  function tile(title, eventState, explanation) {
    const isAlarm = eventState === "dead" && state.streams.some(stream => stream.dead > 0);
    const attributes = { class: isAlarm && "alarm", href: linkTo("events", { state: eventState }) };
    return h("a.card.tile", attributes, h("span", title), h("b", figureOf(state, eventState)), h("small", explanation));
  }
}

function groupTable(state) {
  const ageOf = group => group.oldestPendingAge ? timeSpan(group.oldestPendingAge) : muted("none");
  return table({
    items: groupsOf(state),
    keyOf,
    columns: [
      { title: "Group", cell: group => [h("b", group.group), h("small", group.stream)] },
      { title: "State", cell: group => stateOf(group, state) },
      { title: "Instances", isNumber: true, cell: group => instancesOf(group, state) },
      { title: "Waiting (lag)", isNumber: true, cell: group => eventsLink(group, "waiting", group.lag) },
      { title: "Pending", isNumber: true, cell: group => eventsLink(group, "pending", group.pending) },
      { title: "Oldest pending", isNumber: true, cell: ageOf },
      { title: "Backlog trend", cell: group => graph(samples.get(keyOf(group))) },
      state.mayAct && { title: "Action", cell: group => group.isExternal ? muted("none") : actionsOf(group, state) },
    ],
    emptyText: emptyTextOf(state, "consumer group"),
  });
}

function streamTable(state) {
  return table({
    items: state.streams.filter(stream => !stream.error),
    keyOf: stream => stream.name,
    columns: [
      { title: "Stream", cell: stream => h("b", stream.name) },
      { title: "Keys in Redis", cell: stream => h("code", stream.keys.join(" … ")) },
      { title: "Entries", isNumber: true, cell: entriesOf },
    ],
    emptyText: emptyTextOf(state, "stream"),
  });
}

function emptyTextOf(state, noun) {
  return streamFailuresOf(state).length > 0 ? `The ${noun}s cannot be read.` : `No ${noun} was found.`;
}

function entriesOf({ name, groups, length }) {
  if (groups.length > 0) {
    return number(length);
  }

  return numberLink(linkTo("events", { state: "stored", stream: name }), length, "without a group");
}

function stateOf(group, state) {
  if (group.state === "NoInstance" && state.instancesError) {
    return group.isPaused ? badge("warn", "Paused") : badge("neutral", "Unknown");
  }
  if (group.heldFor && !["Paused", "NoInstance"].includes(group.state)) {
    return [badge("warn", "Held"), h("small", "ends ", endOfWait(group.heldFor))];
  }

  // The group of a projection is up to date even while its rows are not.
  const build = unfinishedOf(state).find(migration => migration.recordName === group.group);
  const isRunning = ["UpToDate", "Working", "Delayed"].includes(group.state);
  const { tone, text } = build && isRunning ? buildStates[build.state] : groupStates[group.state];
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
  return numberLink(linkTo("events", { state, stream, group }), size, state);
}

function actionsOf(group, state) {
  return h("div.actions", !group.isPaused && pauseButton(group, state), isStopped(group) && resumeButton(group, state));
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
