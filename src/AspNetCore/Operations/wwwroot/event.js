import { act, get, post } from "./api.js";
import { confirmed, openDialog } from "./dialogs.js";
import { badge, button, h, linkTo, notify } from "./dom.js";
import { exactTime, number } from "./format.js";

const badges = {
  dead: ["bad", "Dead"], pending: ["info", "In progress"], scheduled: ["neutral", "Scheduled"], waiting: ["neutral", "Waiting"],
  done: ["good", "Done"],
};

export const badgeOf = row => row.state === "pending" && row.error ? badge("warn", "Retrying") : badge(...badges[row.state]);

export const typeOf = row => row.fields.find(field => field.name === "event_type")?.value.slice(0, 100) || "Event without a type";

const shortened = text => text.length > 80 ? `${text.slice(0, 80)}…` : text;

export const payloadOf = row => h("code.line", row.fields.filter(field => !field.isMetadata && field.name !== "is_partial")
  .map(field => [h("i", `${field.name}: `), `${shortened(field.value)} `]));

export const facts = pairs =>
  h("dl", pairs.filter(([, value]) => value != null).map(([name, value]) => [h("dt", name), h("dd", value)]));

/** Shows everything about an event. Calls remove after an action has moved it to another state. */
export async function showEvent(row, overview, remove) {
  if (!row.isPartial) return openDrawer(row, overview, remove);
  // The event list omits large values, so load the whole event.
  try {
    const { stream, group, state, cursor } = row;
    const { items: [whole] } = await get("events", { stream, group, state, cursor, single: true });
    if (whole?.id !== row.id) throw new Error("The event is no longer in this state. Refresh the list.");
    openDrawer({ ...whole, stream, group, state }, overview, remove);
  } catch (error) {
    notify(error.message, true);
  }
}

function openDrawer(row, overview, remove) {
  const timer = { stream: row.stream, id: row.id, eventId: row.fields.find(field => field.name === "event_id")?.value };
  const letter = { stream: row.stream, id: row.id };
  const requeued = `The event was requeued for the group ${row.group}.`;
  const finish = hasSucceeded => {
    dialog.close();
    if (hasSucceeded) remove();
  };
  const valueOf = ({ name, value }) => /(Id|^id)$/.test(name) && value !== "[hidden]" && value
    ? h("a", { href: linkTo("story", { id: value }), title: "Show the story of this id", onclick: () => dialog.close() }, value) : value;
  const fields = isMetadata =>
    facts(row.fields.filter(field => field.isMetadata === isMetadata).map(field => [field.name, valueOf(field)]));
  const changeTimer = (action, verb, consequence, outcome, tone) => button(verb, async () => {
    if (await confirmed(`${verb}?`, consequence, verb, tone)) finish(await act(`timers/${action}`, timer, outcome));
  }, { tone });
  const status = overview.streams.find(stream => stream.name === row.stream)?.groups?.find(status => status.group === row.group);
  const dialog = openDialog("drawer", typeOf(row),
    button("Close", () => dialog.close(), { tone: "close" }),
    row.error && h(`p.banner.${row.state === "dead" ? "bad" : "warn"}`, row.error),
    h("p.muted", adviceFor(row, status)),
    row.state === "dead" && overview.mayAct && h("div.actions",
      button("Requeue", async () => finish(await act("dead-letters/requeue", letter, requeued)), { tone: "primary" }),
      button("Edit and requeue", () => edit(row, async changes => {
        await post("dead-letters/requeue", { ...letter, changes });
        notify(requeued);
      }, () => finish(true))),
      button("Delete", async () => {
        if (await confirmed("Delete this dead letter?", `The group ${row.group} will never handle it. You cannot undo this.`, "Delete")) {
          finish(await act("dead-letters/delete", letter, "The dead letter was deleted."));
        }
      }, { tone: "danger" })),
    row.state === "pending" && row.error && !status?.isPaused && overview.mayAct && h("div.actions", button("Retry now", async () => {
      const request = { stream: row.stream, group: row.group, id: row.id };
      // The row stays, because the retry may fail too.
      await act("events/retry", request, `The group ${row.group} was asked to retry the event. Refresh to see the result.`);
      dialog.close();
    }, { tone: "primary" })),
    row.state === "scheduled" && overview.mayAct && h("div.actions",
      changeTimer("run", "Run timer now", "Its groups receive the event before its time.", "The timer is due now.", "primary"),
      changeTimer("cancel", "Cancel timer", "No group will ever receive this event. You cannot undo this.",
        "The timer was cancelled.", "danger")),
    facts([["State", badgeOf(row)], ["Stream", row.stream], ["Group", row.group], ["Id", row.id],
      [{ dead: "Given up", scheduled: "Due" }[row.state] ?? "Appended", exactTime(row.at)],
      ["Attempts so far", row.deliveries == null ? null : number(row.deliveries)], ["Consumer", row.consumer],
      ["Trace", overview.traceUrl && /^[0-9a-f]{32}$/.test(row.traceId)
        ? h("a", { href: overview.traceUrl + row.traceId, target: "_blank", rel: "noreferrer" }, row.traceId) : row.traceId]]),
    h("h3", "Payload"), h("div.fields", fields(false)),
    row.stackTrace && [h("h3", "Exception"), h("pre", row.stackTrace)],
    h("h3", "Metadata"), h("div.fields", fields(true)));
}

function adviceFor(row, group) {
  if (group?.isPaused && row.state !== "done") return `The group ${row.group} is paused. Resume it in the overview.`;
  return {
    dead: `The group ${row.group} has given up. Fix the cause, and then requeue the event. Only this group receives it again.`,
    pending: row.error ? "The group retries this event by itself. Fix the cause. A retry that you request counts as an attempt."
      : row.consumer ? "A consumer has received this event, and has not finished it yet."
      : "This event waits for its turn, or for an instance that can read it.",
    waiting: row.group ? "The group has not received this event yet. If it stays here, check that the group's service is running."
      : "This stream has no consumer group.",
    done: "The handler has returned, or the group has skipped or given up the event. If an effect is missing, read its log.",
    scheduled: "A running consumer of the stream appends this event when it is due.",
  }[row.state];
}

function edit(row, save, done) {
  const inputs = row.fields.filter(field => field.mayEdit && !/^(trace|occurred_at)/.test(field.name)).map(field => {
    const input = h("textarea", { rows: Math.min(8, Math.ceil(field.value.length / 60) || 1), spellcheck: "false" }, field.value);
    // A text area changes line endings, so compare with its own first value.
    return { ...field, input, original: input.value };
  }).sort((a, b) => a.isMetadata - b.isMetadata);
  const [newName, newValue, problem] = [h("input"), h("input"), h("div", { role: "alert" })];
  const onsubmit = async event => {
    event.preventDefault();
    try {
      const changed = inputs.filter(field => field.input.value !== field.original).map(field => [field.name, field.input.value]);
      await save(Object.fromEntries(newName.value ? [...changed, [newName.value, newValue.value]] : changed));
      dialog.close();
      done();
    } catch (error) {
      problem.replaceChildren(h("p.banner.bad", error.message));
    }
  };
  const dialog = openDialog("question", "Edit and requeue", h("form", { onsubmit },
    h("p.muted", "The changed event replaces the dead letter. It keeps its event id and its hidden fields."),
    inputs.map(field => h("label", h("span", field.name), field.input)),
    h("details", h("summary", "Add a field"), h("label", "Name", newName), h("label", "Value", newValue)), problem,
    h("div.actions", button("Go back", () => dialog.close()), h("button.primary", "Requeue with changes"))));
}
