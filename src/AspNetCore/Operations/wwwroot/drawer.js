import { act, get, post } from "./api.js";
import { compensationRisk } from "./dead-letters.js";
import { confirmed, openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { badgeOf, fieldOf, payloadFieldsOf, readEvents, typeOf } from "./event.js";
import { exactTime, number, timeSpan } from "./format.js";
import { isStopped } from "./groups.js";
import { linkTo } from "./navigation.js";
import { button, errorBanner, externalLink, facts, notify, submitButton, withLoadingSign } from "./widgets.js";

const timeTitles = { dead: "Given up", scheduled: "Due" };
const externalAdvice = "Another program reads in this group. It must acknowledge and retry its entries itself.";
const fairnessAdvice = "The event's tenant and the field fairness_key belong together, so change both or neither. "
  + "Only fairness_key decides in which tenant's turn the event is handled, and which pause applies.";

/** Shows everything about an event. Calls onMoved after an action has moved it to another state. */
export async function showEvent(row, overview, onMoved) {
  try {
    // The event list omits large values.
    const whole = row.isPartial ? await withLoadingSign(readWhole(row)) : row;
    const context = await withLoadingSign(readContext(whole, overview));
    openDrawer(whole, overview, context, onMoved);
  } catch (error) {
    notify(error.message, { isError: true });
  }
}

async function readWhole(row) {
  const page = await readEvents(row, { single: true });
  const whole = page.rows[0];
  if (whole?.id !== row.id) {
    throw new Error("The event is no longer in this state. Refresh the list.");
  }

  return whole;
}

/** Returns what the advice and the actions depend on, apart from the event itself. */
async function readContext(row, overview) {
  const stream = overview.streams.find(({ name }) => name === row.stream);
  const status = stream?.groups.find(({ group }) => group === row.group) ?? {};
  const ownKey = fieldOf(row, "fairness_key");
  const backlog = stream?.backlogs.find(({ group, key }) => group === row.group && key === ownKey) ?? {};
  const stop = describeStop(status, `The group ${row.group} of ${row.stream}`)
    ?? describeStop(backlog, `The tenant ${ownKey} of the group ${row.group}`);
  const context = { isExternal: status.isExternal, stop, saga: stream?.saga };
  if (row.state !== "scheduled" || !context.saga) {
    return context;
  }

  // The id of the timer is "type:id". The event is worth showing even if its saga cannot be read.
  const id = row.id.slice(context.saga.length + 1);
  const { saga } = await get("sagas", { name: context.saga, id }).catch(() => ({}));
  return { ...context, hasSagaEnded: saga?.hasEnded };
}

function describeStop(status, subject) {
  if (!isStopped(status)) {
    return null;
  }

  const state = status.isPaused ? "paused" : `held for another ${timeSpan(status.heldFor)}`;
  return `${subject} is ${state}. Resume it in the overview.`;
}

function openDrawer(row, overview, context, onMoved) {
  const actions = overview.mayAct && actionsOf(row, context, finish);
  const errorTone = row.state === "dead" ? "bad" : "warn";
  const payload = payloadFieldsOf(row);
  const metadata = row.fields.filter(field => field.isMetadata);
  const dialog = openDialog("drawer", typeOf(row),
    button("Close", () => dialog.close(), { tone: "close" }),
    row.error && h(`p.banner.${errorTone}`, row.error),
    h("p.muted", context.isExternal ? externalAdvice : adviceFor(row, context)),
    actions && h("div.actions", actions),
    summaryOf(row, overview.traceUrl),
    h("h3", "Payload"),
    h("div.fields", facts(payload.map(withStoryLink))),
    row.stackTrace && [h("h3", "Exception"), h("pre", row.stackTrace)],
    h("h3", "Metadata"),
    h("div.fields", facts(metadata.map(withStoryLink))));

  function finish({ hasMoved }) {
    dialog.close();
    if (hasMoved) {
      onMoved();
    }
  }

  function withStoryLink({ name, value }) {
    const isId = name === "id" || name.endsWith("Id");
    if (!isId || !value || value === "[hidden]") {
      return { name, value };
    }

    const href = linkTo("story", { id: value });
    const link = h("a", { href, title: "Show the story of this id", onclick: () => dialog.close() }, value);
    return { name, value: link };
  }
}

function summaryOf(row, traceUrl) {
  const hasTraceLink = traceUrl && /^[0-9a-f]{32}$/.test(row.traceId);
  return facts([
    { name: "State", value: badgeOf(row) },
    { name: "Stream", value: row.stream },
    { name: "Group", value: row.group },
    { name: "Id", value: row.id },
    { name: timeTitles[row.state] ?? "Appended", value: exactTime(row.at) },
    { name: "Attempts so far", value: row.deliveries == null ? null : number(row.deliveries) },
    { name: "Consumer", value: row.consumer },
    { name: "Trace", value: hasTraceLink ? externalLink(traceUrl + row.traceId, row.traceId) : row.traceId },
  ]);
}

function adviceFor({ state, group, consumer, isCompensated }, { stop, saga, hasSagaEnded }) {
  if (state === "done") {
    return "The event was handled, skipped or deleted, or it became a dead letter. Redis does not record which. "
      + "If an effect is missing, read the log of the group's service.";
  }
  if (state === "dead" && isCompensated) {
    return `The group ${group} has given up, and its give-up handler has run. `
      + "Check that the compensation is complete, and then delete the dead letter.";
  }
  if (stop) {
    return stop;
  }
  if (state === "dead") {
    return `The group ${group} has given up. Fix the cause, and then requeue the event. `
      + "Only this group receives it again.";
  }
  if (hasSagaEnded) {
    return `The saga ${saga} has ended. This timer only deletes it after its retention period.`;
  }
  if (state === "scheduled" && saga) {
    return `This timer continues a saga of the type ${saga}. To change it, retry, skip or cancel that saga.`;
  }
  if (state === "scheduled") {
    return "A running consumer of the stream appends this event when it is due.";
  }
  if (!group) {
    return "This stream has no consumer group.";
  }
  if (state === "waiting") {
    return "This event waits for its turn, or for an instance that can read it. "
      + "If it stays here, check that the group's service is running.";
  }
  if (consumer) {
    return "A consumer has received this event, and has not finished it yet.";
  }

  return "The group retries this event by itself. Fix the cause. A retry that you request counts as an attempt.";
}

function actionsOf(row, { stop, saga }, finish) {
  if (row.state === "dead") {
    return deadLetterActions(row, finish);
  }
  if (row.state === "scheduled" && !saga) {
    return timerActions(row, finish);
  }
  if (row.state === "pending" && !row.consumer && !stop) {
    return button("Retry now", () => retry(row, finish), { tone: "primary" });
  }

  return null;
}

async function retry({ stream, group, id }, finish) {
  const outcome = `The group ${group} of ${stream} was asked to retry the event.`;
  await act("events/retry", { stream, group, id }, outcome);
  // The row stays, because the retry may fail too.
  finish({ hasMoved: false });
}

function deadLetterActions(row, finish) {
  const letter = { stream: row.stream, id: row.id };
  // Only a confirmed requeue sends this request.
  const request = { ...letter, evenIfCompensated: row.isCompensated };
  const requeued = `The event was requeued for the group ${row.group} of ${row.stream}.`;
  return [
    button("Requeue", requeue, { tone: row.isCompensated ? "plain" : "primary" }),
    button("Edit and requeue", editAndRequeue),
    button("Delete", deleteLetter, { tone: "danger" }),
  ];

  async function mayRequeue(verb) {
    return !row.isCompensated || await confirmed("Requeue this compensated event?", compensationRisk, verb);
  }

  async function requeue() {
    if (await mayRequeue("Requeue anyway")) {
      const hasMoved = await act("dead-letters/requeue", request, requeued);
      finish({ hasMoved });
    }
  }

  async function editAndRequeue() {
    if (await mayRequeue("Edit it anyway")) {
      edit(row, requeueWith, finish);
    }
  }

  async function requeueWith(changes) {
    await post("dead-letters/requeue", { ...request, changes });
    notify(requeued);
  }

  async function deleteLetter() {
    const consequence = `The group ${row.group} will never handle it. You cannot undo this.`;
    if (await confirmed("Delete this dead letter?", consequence, "Delete")) {
      const hasMoved = await act("dead-letters/delete", letter, "The dead letter was deleted.");
      finish({ hasMoved });
    }
  }
}

function timerActions(row, finish) {
  const timer = { stream: row.stream, id: row.id, eventId: fieldOf(row, "event_id") };
  return [button("Run timer now", run, { tone: "primary" }), button("Cancel timer", cancel, { tone: "danger" })];

  async function run() {
    const consequence = "Its groups receive the event before its time.";
    if (await confirmed("Run timer now?", consequence, "Run timer now", "primary")) {
      const hasMoved = await act("timers/run", timer, "The timer is due now.");
      finish({ hasMoved });
    }
  }

  async function cancel() {
    const consequence = "No group will ever receive this event. You cannot undo this.";
    if (await confirmed("Cancel timer?", consequence, "Cancel timer")) {
      const hasMoved = await act("timers/cancel", timer, "The timer was cancelled.");
      finish({ hasMoved });
    }
  }
}

function edit(row, save, finish) {
  const editors = row.fields
    .filter(field => field.mayEdit && !/^(trace|occurred_at)/.test(field.name))
    .sort((a, b) => a.isMetadata - b.isMetadata)
    .map(editorOf);
  const newName = h("input");
  const newValue = h("input");
  const problem = h("div", { role: "alert" });
  const form = h("form",
    h("p.muted", "The changed event replaces the dead letter. It keeps its event id and its hidden fields."),
    fieldOf(row, "fairness_key") !== undefined && h("p.banner.info", fairnessAdvice),
    editors.map(editor => h("label", h("span", editor.name), editor.input)),
    h("details", h("summary", "Add a field"), h("label", "Name", newName), h("label", "Value", newValue)),
    problem,
    h("div.actions", button("Go back", () => dialog.close()), submitButton("Requeue with changes", submit)));
  const dialog = openDialog("question", "Edit and requeue", form);

  async function submit() {
    const changes = new Map();
    for (const { name, input, original } of editors) {
      if (input.value !== original) {
        changes.set(name, input.value);
      }
    }
    if (newName.value) {
      changes.set(newName.value, newValue.value);
    }

    try {
      await save(Object.fromEntries(changes));
      dialog.close();
      finish({ hasMoved: true });
    } catch (error) {
      problem.replaceChildren(errorBanner(error.message));
    }
  }
}

function editorOf({ name, value }) {
  const lines = Math.max(1, Math.ceil(value.length / 60));
  const input = h("textarea", { rows: Math.min(8, lines), spellcheck: "false" }, value);
  // A text area changes line endings, so compare with its own first value.
  return { name, input, original: input.value };
}
