// The tabs and filters of the list of events.
import { h } from "./dom.js";
import { figureOf, sourcesOf } from "./event.js";
import { linkTo } from "./navigation.js";
import { tab } from "./widgets.js";

// In the order in which a search reads them: problems first, and the long history last.
const states = [
  { name: "dead", title: "Dead", hint: "A group has given up on these events. Fix the cause, and then requeue them." },
  { name: "pending", title: "Pending", hint: "A group is handling these events, or retries them after an error." },
  { name: "scheduled", title: "Scheduled", hint: "These events enter their stream when they are due." },
  { name: "waiting", title: "Waiting", hint: "These events wait for their turn in a group." },
  { name: "done", title: "Acknowledged", hint: "These events were handled, skipped, deleted or given up." },
  { name: "stored", title: "Without group", hint: "The streams of these events have no consumer group." },
];
const anyState = { title: "All", hint: "An event appears once for each group that receives it. Open it for details." };
const backlog = { title: "Unfinished", hint: "The group has read these events, and has not finished them." };

export function selectedTab({ state, key, search }) {
  if (key) {
    return backlog;
  }

  const defaultTab = search ? anyState : states[0];
  return states.find(({ name }) => name === state) ?? defaultTab;
}

export function sourcesOfTab(overview, selected, parameters) {
  const sourcesIn = name => sourcesOf(overview, name, parameters);
  if (selected === anyState) {
    return states.flatMap(state => sourcesIn(state.name));
  }
  if (selected === backlog) {
    return ["pending", "waiting"].flatMap(sourcesIn);
  }

  const sources = sourcesIn(selected.name);
  if (selected.name !== "waiting") {
    return sources;
  }

  // The lag of each group includes the timers that no consumer has fired in time.
  const lagging = sources.filter(source => source.size !== 0);
  return [...sources, ...lagging.map(source => ({ ...source, state: "scheduled", overdue: true, size: 0 }))];
}

export function filtersOf(overview, parameters, deadLettersOfGroup) {
  const { stream, group, key, search } = parameters;
  const selected = selectedTab(parameters);
  const options = overview.streams.map(({ name }) => h("option", { value: name, selected: name === stream }, name));
  const allStreams = h("option", { value: "" }, "All streams");
  const allKeys = linkTo("events", { stream, group, state: "waiting" });
  const allGroups = linkTo("events", { ...parameters, group: null });
  return h("div.toolbar",
    h("nav.tabs", { "aria-label": "States" }, tabs().map(tabOf)),
    h("select", { "aria-label": "Stream", onchange: selectStream }, allStreams, options),
    key && h("a", { href: allKeys }, `Show all keys, not only ${key}`),
    group && !key && h("a", { href: allGroups }, `Show all groups, not only ${group}`));

  function tabs() {
    if (key) {
      return [backlog];
    }

    const hasStored = sourcesOf(overview, "stored", parameters).length > 0;
    const offered = states.filter(state => state.name !== "stored" || hasStored || state === selected);
    return search ? [anyState, ...offered] : offered;
  }

  function tabOf(state) {
    const href = linkTo("events", { ...parameters, state: state.name });
    return tab(state.title, { href, isCurrent: state === selected, size: sizeOf(state) });
  }

  function sizeOf({ name }) {
    // Redis does not count the acknowledged events of a group.
    if (key || search || name === "done") {
      return null;
    }

    return name === "dead" && group ? deadLettersOfGroup : figureOf(overview, name, parameters);
  }

  function selectStream(event) {
    location.hash = linkTo("events", { state: selected.name, search, stream: event.target.value });
  }
}
