// Shows and controls the fairness keys, which tell tenants apart.
import { act, get, perform, post } from "./api.js";
import { confirmed, openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { linkTo, refreshNow } from "./navigation.js";
import { badge, button, errorBanner, notify, numberLink, submitButton, table } from "./widgets.js";

/** Returns the table of the largest and the paused fairness keys, and the button that pauses any other. */
export function keysOf(state) {
  const items = state.streams.flatMap(stream => stream.backlogs.map(backlog => ({ ...backlog, stream: stream.name })));
  const groups = state.streams.flatMap(stream => stream.groups).filter(group => !group.isExternal);
  const mayPause = state.mayAct && groups.length > 0;
  if (items.length === 0 && !mayPause) {
    return null;
  }

  const list = table({
    items,
    keyOf: ({ stream, group, key }) => JSON.stringify({ stream, group, key }),
    columns: [
      { title: "Fairness key", cell: backlog => h("b", backlog.key) },
      { title: "Group", cell: backlog => [backlog.group, h("small", backlog.stream)] },
      { title: "State", cell: stateOf },
      { title: "Unfinished", isNumber: true, cell: backlogLink },
      state.mayAct && { title: "Action", cell: actionsOf },
    ],
  });
  return h("section", { "data-key": "keys" },
    h("h2", "Tenants"),
    list,
    mayPause && h("p", button("Pause a tenant…", () => askForKey(groups))));
}

function stateOf({ isPaused, isHeld }) {
  if (isPaused) {
    return badge("warn", "Paused");
  }

  return isHeld ? badge("warn", "Held") : badge("info", "Working");
}

function backlogLink({ stream, group, key, count: size }) {
  return numberLink(linkTo("events", { stream, group, key }), size, `unfinished of ${key}`);
}

function actionsOf({ stream, group, key, count: size, isPaused }) {
  const selection = { stream, group, key };
  const subject = `${key} in ${group}`;
  const pauseOrResume = isPaused
    ? button("Resume", () => act("keys/resume", selection, `The key ${key} is resumed.`), { subject })
    : button("Pause", () => act("keys/pause", selection, `The key ${key} is paused.`), { subject });
  const deletion = button("Delete backlog", () => perform(() => deleteBacklog(selection)), { subject, tone: "danger" });
  return h("div.actions", pauseOrResume, size > 0 && deletion);
}

async function deleteBacklog(selection) {
  const { group, key } = selection;
  const { count: size, until } = await get("keys", selection);
  const consequence = `The group ${group} will never handle them. You cannot undo this. `
    + "Running events, and those that arrive from now on, are not affected.";
  if (await confirmed(`Delete ${count(size, "event")} of ${key}?`, consequence, "Delete")) {
    const deleted = await post("keys/delete", { ...selection, until });
    notify(`Deleted ${count(deleted.count, "event")} of ${key}.`);
  }
}

function askForKey(groups) {
  const byName = Map.groupBy(groups, status => status.group);
  const select = h("select", [...byName.keys()].sort().map(name => h("option", { value: name }, name)));
  const input = h("input", { autocomplete: "off", spellcheck: "false" });
  const problem = h("div", { role: "alert" });
  const form = h("form",
    h("p.muted", "The group starts no more events with this key, in any of its streams. It keeps them for later."),
    h("label", "Group", select),
    h("label", "Fairness key", input),
    problem,
    h("div.actions", button("Go back", () => dialog.close()), submitButton("Pause the key", pause)));
  const dialog = openDialog("question", "Pause a tenant", form);

  async function pause() {
    const key = input.value.trim();
    if (!key) {
      problem.replaceChildren(errorBanner("Enter the fairness key of the tenant."));
      return;
    }

    try {
      // Each stream may have other partitions.
      const ofEachStream = byName.get(select.value);
      await Promise.all(ofEachStream.map(({ stream, group }) => post("keys/pause", { stream, group, key })));
      dialog.close();
      notify(`The key ${key} is paused.`);
      await refreshNow();
    } catch (error) {
      problem.replaceChildren(errorBanner(error.message));
    }
  }
}
