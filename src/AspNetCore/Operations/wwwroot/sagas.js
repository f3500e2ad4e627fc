import { act, get, perform, post } from "./api.js";
import { confirmed } from "./dialogs.js";
import { h, render } from "./dom.js";
import { reportFailuresOf } from "./event.js";
import { count, endOfWait, exactTime, preciseTime, time } from "./format.js";
import { isStopped, resumeButton } from "./groups.js";
import { linkTo } from "./navigation.js";
import { badge, button, errorBanner, externalLink, facts, notify, tab, table } from "./widgets.js";

// The list opens at the first of these statuses that any saga has.
const tones = {
  Stuck: "bad",
  Running: "info",
  Undoing: "warn",
  Waiting: "info",
  Completed: "good",
  Undone: "neutral",
  Stopped: "neutral",
};

const idsPerRequest = 500;
const cancellationTexts = { Waiting: "a cancellation waits", TooLate: "a cancellation came too late" };
const cancelConsequence = "The current round is undone in reverse. After a pivot, the round finishes instead.";
const repairNames = { Skip: "a skip", Abort: "an abort" };
const abortConsequence = "All work that is not final is undone. "
  + "A step with an unknown outcome counts as failed, so first check that its work was not done.";
const skipConsequence = "If its work is needed, do it by hand. A skipped pivot counts as successful. "
  + "The next declared step follows, which can end a loop.";

const link = (selection, text) => h("a", { href: linkTo("sagas", selection) }, text);
const tabs = (label, links) => links.length > 0 && h("nav.tabs", { "aria-label": label }, links);
const waitsForSignal = saga => saga.status === "Waiting" && Boolean(saga.awaitedSignal);

/** Returns the sagas with an id, and a message for each type that cannot be read. */
export async function findSagas(state, id, signal) {
  const found = [];
  const failures = [];
  for (const name of namesIn(state)) {
    try {
      const { saga, undoReason } = await get("sagas", { name, id }, signal);
      if (saga) {
        found.push({ name, saga, undoReason });
      }
    } catch (error) {
      failures.push(`The saga ${name} cannot be read: ${error.message}`);
    }
  }
  return { found, failures };
}

export function sagaLink({ name, saga, undoReason }) {
  const reason = undoReason && h("small", `Reason for the undo: ${undoReason}`);
  return h("p", link({ name, id: saga.id }, `Saga ${name}`), " ", positionOf(saga), reason);
}

export function sagas(root, selection, leaving) {
  return async state => {
    selection.name ??= namesIn(state)[0];
    if (!selection.name) {
      const [failure] = reportFailuresOf(state, "sagas");
      render(root, h("h1", "Sagas"), failure ? errorBanner(failure) : h("p.card.empty", "No service has sagas."));
      return;
    }

    const read = selection.id ? details : list;
    const content = await read(selection, state, leaving).catch(error => failureOf(selection.name, state, error));
    if (!leaving.aborted) {
      render(root, content);
    }
  };
}

function namesIn(state) {
  return [...new Set(state.sagas)].sort();
}

/** Returns the consumer group that runs the sagas of a type, or an empty object if it is unknown. */
function groupOf(name, state) {
  const stream = state.streams.find(({ saga }) => saga === name);
  return stream?.groups.find(({ group }) => group === `saga-${name}`) ?? {};
}

/** Returns a banner if nothing runs the steps and the requests of a type's sagas. */
function groupBanner(name, state) {
  const status = groupOf(name, state);
  const subject = `The group ${status.group} of ${status.stream}`;
  const effect = "Steps and requests wait until then.";
  const resume = state.mayAct && resumeButton(status, state);
  if (status.isPaused) {
    return h("p.banner.warn", `${subject} is paused. Steps and requests wait until it is resumed.`, resume);
  }
  if (status.heldFor) {
    return h("p.banner.warn", `${subject} is held, and continues `, endOfWait(status.heldFor), `. ${effect}`, resume);
  }

  const hasNoInstance = status.state === "NoInstance" && !state.instancesError;
  return hasNoInstance && errorBanner(`${subject} has no running instance. Start its service. ${effect}`);
}

/** Returns the number of sagas with a status, optionally only of those at one step. */
function totalOf(page, status, step = null) {
  const total = page.counts.find(counted => counted.status === status && (counted.step ?? null) === step);
  return total?.count ?? 0;
}

function typeTabs(selected, state) {
  const tabOf = name => tab(name, { href: linkTo("sagas", { name }), isCurrent: name === selected });
  return tabs("Type", namesIn(state).map(tabOf));
}

/** Keeps the links to the other types, which may be readable. */
function failureOf(name, state, error) {
  return [
    h("h1", "Sagas"),
    h("div.selectors", typeTabs(name, state)),
    errorBanner(`The saga ${name} cannot be read: ${error.message}`),
  ];
}

async function list(selection, state, signal) {
  const { name } = selection;
  if (!selection.status) {
    const all = await get("sagas", { name, status: "Stuck" }, signal);
    selection.status = Object.keys(tones).find(status => totalOf(all, status) > 0) ?? "Running";
  }

  const page = await get("sagas", selection, signal);
  if (selection.cursor && page.items.length === 0) {
    returnToFirstPage(selection, signal);
    return list(selection, state, signal);
  }

  const statuses = page.counts.filter(total => !total.step);
  const steps = page.counts.filter(total => total.step && (total.count > 0 || total.step === selection.step));
  const mayRepair = state.mayAct && page.items.some(saga => !saga.hasEnded);
  const columns = [
    { title: "Id", cell: ({ id }) => link({ name, id }, id) },
    { title: "Position", cell: positionOf },
    { title: "Last change", cell: saga => time(saga.changedAt) },
  ];
  return [
    h("h1", "Sagas"),
    h("div.selectors", typeTabs(name, state), tabs("Status", statuses.map(tabOf)), tabs("Step", steps.map(tabOf))),
    h("div", reportFailuresOf(state, "sagas").map(errorBanner), groupBanner(name, state)),
    h("div.actions", mayRepair && actionsForAll(selection, page, groupOf(name, state), signal)),
    table({ items: page.items, keyOf: saga => saga.id, columns, emptyText: "No saga has this status." }),
    page.next && h("p", link({ ...selection, cursor: page.next }, "Next page")),
  ];

  function tabOf({ status, step, count: size }) {
    const isCurrent = step ? step === selection.step : status === selection.status;
    return tab(step ?? status, { href: linkTo("sagas", { name, status, step }), isCurrent, size });
  }
}

/** A cursor can lie behind all sagas once they have changed. */
function returnToFirstPage(selection, leaving) {
  delete selection.cursor;
  if (!leaving.aborted) {
    window.history.replaceState(null, "", linkTo("sagas", selection));
  }
}

/** Returns the buttons that repair all listed sagas. Without a selected step, a skip would hit different steps. */
function actionsForAll(selection, page, group, leaving) {
  const { name, status, step } = selection;
  const isPossible = ability => page.items.some(saga => saga[ability]) || Boolean(page.next);
  const mayCancel = status !== "Undoing" && isPossible("mayCancel");
  const mayAbort = status === "Stuck" && step && isPossible("mayAbort");
  const offer = (text, tone, action, confirm) => button(text, () => perform(() => repair(action, confirm)), { tone });
  return [
    status !== "Waiting" && !isStopped(group) && offer("Retry all now", "primary", "retry", () => true),
    step && offer(`Skip ${step} in all`, "plain", "skip", confirmSkip),
    mayCancel && offer("Cancel all", "danger", "cancel", confirmCancel),
    mayAbort && offer("Abort all", "danger", "abort", confirmAbort),
  ];

  /** Affects only the sagas that the question has counted, and only if they still have the status and the step. */
  async function repair(action, confirm) {
    const { ids } = await get("sagas/ids", { name, status, step });
    if (!await confirm(count(ids.length, `${status.toLowerCase()} saga`))) {
      return;
    }

    returnToFirstPage(selection, leaving);
    let queued = 0;
    try {
      for (let first = 0; first < ids.length; first += idsPerRequest) {
        const batch = ids.slice(first, first + idsPerRequest);
        const result = await post(`sagas/${action}-all`, { name, status, step, ids: batch });
        queued += result.count;
      }
    } catch (error) {
      throw new Error(`${describeRequests(action, queued)} ${error.message}`, { cause: error });
    }

    const others = ids.length - queued;
    const remark = others > 0 ? ` It no longer applies to ${count(others, "other")}.` : "";
    notify(describeRequests(action, queued) + remark);
  }

  function confirmSkip(subject) {
    return confirmed(`Skip ${step} in ${subject}?`, `They continue without it. ${skipConsequence}`, "Skip it in all");
  }

  function confirmCancel(subject) {
    return confirmed(`Cancel ${subject}?`, cancelConsequence, "Cancel them");
  }

  function confirmAbort(subject) {
    return confirmed(`Abort ${subject} at ${step}?`, abortConsequence, "Abort them");
  }
}

function describeRequests(action, size) {
  return `The request to ${action} is queued for ${count(size, "saga")}.`;
}

async function details({ name, id }, overview, signal) {
  const { saga, idempotencyKey, error, undoReason, timeline, state } = await get("sagas", { name, id }, signal);
  const title = h("h1", `Saga ${name} ${id}`);
  if (!saga) {
    return [title, h("p.card.empty", "This saga has not started, or was deleted after its retention period.")];
  }

  const mayRepair = overview.mayAct && !saga.hasEnded;
  return [
    title,
    h("p", positionOf(saga)),
    h("div", !saga.hasEnded && groupBanner(name, overview), waitingRequestsOf(saga)),
    h("div", undoReason && h("p", `Reason for the undo: ${undoReason}`), error && errorBanner(error)),
    h("div", idempotencyKey && h("p", `Idempotency key of ${saga.step}: ${idempotencyKey}`)),
    h("div.actions", mayRepair && actionsOf(name, saga, groupOf(name, overview))),
    h("h2", "Timeline"),
    timelineTable(timeline, overview.traceUrl),
    state && describeState(state),
  ];
}

function waitingRequestsOf({ waitingRepairs }) {
  const textOf = repair => `An operator has requested ${repairNames[repair]}, which has not taken effect yet.`;
  return waitingRepairs.map(repair => h("p.banner.info", textOf(repair)));
}

function timelineTable(timeline, traceUrl) {
  const traceOf = ({ traceId }) => traceId && traceUrl && [" ", externalLink(traceUrl + traceId, "Trace")];
  return table({
    items: timeline,
    keyOf: (entry, index) => index,
    columns: [
      { title: "Time", cell: entry => preciseTime(entry.at) },
      { title: "Step", cell: entry => entry.step },
      { title: "What happened", cell: entry => [entry.text, traceOf(entry)] },
    ],
  });
}

function describeState(state) {
  const fields = Object.entries(state).map(([name, value]) => ({ name, value }));
  return [h("h2", "State"), h("div.fields.record", facts(fields))];
}

/** Describes a saga as in "hotel, attempt 4 of 6, next at 12:03". */
function positionOf(saga) {
  const { status, step, isUndoing, attempt, maxAttempts, awaitedSignal, dueAt, skipped } = saga;
  const stepTitle = isUndoing ? `undo of ${step}` : step;
  const parts = [
    step && stepTitle,
    awaitedSignal && `needs the signal ${awaitedSignal}`,
    maxAttempts && `attempt ${attempt} of ${maxAttempts}`,
    saga.awaitsAnswer && "outcome unknown",
    status === "Stopped" && "some work was kept",
    saga.pivot && status !== "Completed" && `after the pivot ${saga.pivot}`,
    cancellationTexts[saga.cancellation],
    ...saga.waitingRepairs.map(repair => `${repairNames[repair]} waits`),
    skipped && `${skipped} skipped by an operator`,
    dueAt && `${dueLabelOf(saga)} ${exactTime(dueAt)}`,
  ];
  return [badge(tones[status], status), " ", parts.filter(Boolean).join(", ")];
}

/** Returns what a cancellation does at the current position of a saga. */
function cancellationOf({ pivot, awaitsAnswer, step }) {
  if (pivot) {
    const consequence = `The saga has passed the pivot ${pivot}, so nothing is undone. `
      + "It finishes its current round, and begins no other. To end it earlier, abort it.";
    return { consequence, verb: "End it after this round" };
  }
  if (awaitsAnswer) {
    const consequence = `The cancellation waits for the outcome of ${step}. If its work is final, nothing is undone.`;
    return { consequence, verb: "Request the cancellation" };
  }

  return { consequence: cancelConsequence, verb: "Undo its steps" };
}

function dueLabelOf(saga) {
  if (saga.hasEnded) {
    return "kept until";
  }

  return waitsForSignal(saga) ? "timeout at" : "next at";
}

function actionsOf(name, saga, group) {
  const { id, visit, calls, step, isUndoing, mayCancel } = saga;
  const stepTitle = isUndoing ? `the undo of ${step}` : step;
  const subject = step ? stepTitle : "OnEnd";
  const maySkip = Boolean(step) || isUndoing || saga.hasDoneAllSteps;
  const needsDecision = !mayCancel || Boolean(saga.pivot) || saga.status === "Stuck";
  const mayAbort = needsDecision && saga.mayAbort;
  const isOverdue = Date.parse(saga.dueAt) <= Date.now();
  const mayRetry = (saga.status !== "Waiting" || isOverdue) && !isStopped(group);
  const retryButton = mayRetry && button("Retry now", () => send("retry"), { tone: "primary" });
  // A later request would find another step. But if the message of the waiting one was lost, a retry ends the wait.
  if (saga.waitingRepairs.length > 0) {
    return retryButton;
  }

  return [
    retryButton,
    maySkip && button(`Skip ${subject}`, skip),
    mayCancel && button("Cancel the saga", cancel, { tone: "danger" }),
    mayAbort && button("Abort the saga", abort, { tone: "danger" }),
  ];

  function send(action) {
    return act(`sagas/${action}`, { name, id, visit, calls }, `The request to ${action} ${id} is queued.`);
  }

  async function skip() {
    const consequence = `The saga continues without it. ${skipConsequence}`;
    if (await confirmed(`Skip ${subject}?`, consequence, "Skip it")) {
      await send("skip");
    }
  }

  async function cancel() {
    const { consequence, verb } = cancellationOf(saga);
    if (await confirmed(`Cancel ${id}?`, consequence, verb)) {
      await send("cancel");
    }
  }

  async function abort() {
    if (await confirmed(`Abort ${id}?`, abortConsequence, "Abort it")) {
      await send("abort");
    }
  }
}
