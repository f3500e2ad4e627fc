// Shows and controls the fairness keys, which tell tenants apart.
import { get, perform, post } from "./api.js";
import { confirmed, openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { count, endOfWait, list } from "./format.js";
import { groupsOf, isStopped } from "./groups.js";
import { linkTo, refreshNow } from "./navigation.js";
import { badge, button, errorBanner, muted, notify, numberLink, submitButton, table } from "./widgets.js";

/** Returns the table of the largest, paused and held fairness keys, and the button that pauses any other. */
export function keysOf(state) {
  const items = state.streams.flatMap(stream => stream.backlogs.map(backlog => ({ ...backlog, stream: stream.name })));
  const groups = state.streams.filter(hasTenants).flatMap(stream => stream.groups).filter(group => !group.isExternal);
  const mayPause = state.mayAct && groups.length > 0;
  if (items.length === 0 && !mayPause) {
    return null;
  }

  const backlogs = table({
    items,
    keyOf: ({ stream, group, key }) => JSON.stringify({ stream, group, key }),
    columns: [
      { title: "Fairness key", cell: backlog => backlog.key ? h("b", backlog.key) : muted("none") },
      { title: "Group", cell: backlog => [backlog.group, h("small", backlog.stream)] },
      { title: "State", cell: backlog => stateOf(backlog, state) },
      { title: "Unfinished", isNumber: true, cell: backlogLink },
      state.mayAct && { title: "Action", cell: backlog => backlog.key ? actionsOf(backlog, groups) : muted("none") },
    ],
  });
  return h("section", { "data-key": "keys" },
    h("h2", "Tenants"),
    backlogs,
    mayPause && h("p", button("Pause a tenant…", () => askForKey(groups, state))));
}

/** Another program or an older release can publish events with a key that no report declares. */
function hasTenants(stream) {
  return stream.hasTenants || stream.backlogs.some(backlog => backlog.key && backlog.count > 0);
}

function stateOf({ stream, group, isPaused, heldFor }, state) {
  if (isPaused) {
    return badge("warn", "Paused");
  }
  if (heldFor) {
    return [badge("warn", "Held"), h("small", "ends ", endOfWait(heldFor))];
  }

  const status = groupsOf(state).find(other => other.stream === stream && other.group === group);
  return isStopped(status) ? badge("neutral", "Waits for its group") : badge("info", "Working");
}

function backlogLink({ stream, group, key, count: size }) {
  return numberLink(linkTo("events", { stream, group, key }), size, `unfinished of ${key}`);
}

function actionsOf(backlog, groups) {
  const { stream, group, key } = backlog;
  const streams = [...new Set([...streamsOf(group, groups), stream])];
  const offer = (text, steps, tone) => button(text, () => perform(steps), { subject: `${key} in ${group}`, tone });
  return h("div.actions",
    !backlog.isPaused && offer("Pause", () => change("pause", { streams, group, key })),
    isStopped(backlog) && offer("Resume", () => change("resume", { streams, group, key }), "primary"),
    backlog.count > 0 && offer("Delete backlog", () => deleteBacklog({ stream, group, key }), "danger"));
}

function streamsOf(group, groups) {
  return groups.filter(status => status.group === group).map(status => status.stream);
}

/** Pauses or resumes a tenant. Each stream needs a request, because it may have other partitions. */
async function change(action, { streams, group, key }) {
  await Promise.all(streams.map(stream => post(`keys/${action}`, { stream, group, key })));
  notify(`The tenant ${key} is ${action}d in the group ${group} of ${list(streams)}.`);
}

async function deleteBacklog(selection) {
  const { stream, group, key } = selection;
  const { count: size, until } = await get("keys", selection);
  const consequence = `The group ${group} of ${stream} will never handle them. You cannot undo this. `
    + "Running events, and those that arrive from now on, are not affected.";
  if (await confirmed(`Delete ${count(size, "event")} of ${key}?`, consequence, "Delete")) {
    const deleted = await post("keys/delete", { ...selection, until });
    notify(`Deleted ${count(deleted.count, "event")} of ${key} in the group ${group} of ${stream}.`);
  }
}

function askForKey(groups, state) {
  const names = [...new Set(groups.map(status => status.group))].sort();
  const optionOf = name => h("option", { value: name }, `${name} of ${list(streamsOf(name, groups))}`);
  // With a default, Enter would pause the tenant in a group that the operator has not chosen.
  const select = h("select", names.length > 1 && h("option", { value: "" }, "Choose a group"), names.map(optionOf));
  const input = h("input", { autocomplete: "off", spellcheck: "false" });
  const problem = h("div", { role: "alert" });
  const hasSagas = state.streams.some(stream => stream.saga);
  const form = h("form",
    h("p.muted", "The group starts no more events with this key, and keeps them. Other groups continue."),
    h("label", "Group", select),
    h("label", "Fairness key", input),
    hasSagas && h("p.muted", "A saga has a tenant only if its id begins with one, as in acme/order-7."),
    problem,
    h("div.actions", button("Go back", () => dialog.close()), submitButton("Pause the key", pause)));
  const dialog = openDialog("question", "Pause a tenant", form);

  async function pause() {
    const group = select.value;
    const key = input.value.trim();
    if (!group || !key) {
      problem.replaceChildren(errorBanner(group ? "Enter the fairness key of the tenant." : "Choose a group."));
      return;
    }

    try {
      await change("pause", { streams: streamsOf(group, groups), group, key });
      dialog.close();
      await refreshNow();
    } catch (error) {
      problem.replaceChildren(errorBanner(error.message));
    }
  }
}
