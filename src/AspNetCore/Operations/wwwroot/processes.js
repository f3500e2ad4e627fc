import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { badge, button, h, linkTo, render, table } from "./dom.js";
import { facts } from "./event.js";
import { exactTime, number, preciseTime, time } from "./format.js";

// The list opens at the first of these statuses that any process has.
const tones = { Stuck: "bad", Running: "info", Undoing: "warn", Waiting: "info", Completed: "good", Undone: "neutral" };

const namesIn = state => [...new Set(state.instances.flatMap(instance => instance.processes.map(type => type.name)))].sort();
const totalOf = (page, status) => page.counts.find(count => count.status === status).count;

/** Returns a link to each process with an id. A type that cannot be read adds a text to the failures. */
export async function processLinks(state, id, failures, signal) {
  const links = [];
  for (const name of namesIn(state)) {
    try {
      const { process } = await get("processes", { name, id }, signal);
      if (process) links.push(h("p", h("a", { href: linkTo("processes", { name, id }) }, `Process ${name}`), " ", positionOf(process)));
    } catch (error) {
      failures.add(`The process ${name} cannot be read: ${error.message}`);
    }
  }
  return links;
}

export function processes(root, selection, signal) {
  return async state => {
    selection.name ??= namesIn(state)[0];
    if (!selection.name) return render(root, h("h1", "Processes"), h("p.card.empty", "No service has processes."));
    const read = selection.id ? details : list;
    const content = await read(selection, state, signal).catch(error => failureOf(selection.name, state, error));
    if (!signal.aborted) render(root, content);
  };
}

function tab(text, target, isCurrent, size) {
  const attributes = { href: linkTo("processes", target), "aria-current": isCurrent && "true" };
  return h("a", attributes, text, size !== undefined && h("span.muted", number(size)));
}

const tabs = (label, links) => links.length > 0 && h("nav.tabs", { "aria-label": label }, links);

const typeTabs = (name, state) => tabs("Type", namesIn(state).map(other => tab(other, { name: other }, other === name)));

/** Keeps the links to the other types, which may be readable. */
function failureOf(name, state, error) {
  return [
    h("h1", "Processes"),
    h("div.selectors", typeTabs(name, state)),
    h("p.banner.bad", `The process ${name} cannot be read: ${error.message}`),
  ];
}

async function list(selection, state, signal) {
  const { name, step } = selection;
  if (!selection.status) {
    const all = await get("processes", { name, status: "Stuck" }, signal);
    selection.status = Object.keys(tones).find(status => totalOf(all, status) > 0) ?? "Running";
  }
  const page = await get("processes", selection, signal);
  const statuses = page.counts.filter(count => !count.step);
  const steps = page.counts.filter(count => count.step && (count.count > 0 || count.step === step));
  const rowOf = process => [process.id, h("a", { href: linkTo("processes", { name, id: process.id }) }, process.id),
    positionOf(process), time(process.changedAt)];
  return [h("h1", "Processes"),
    h("div.selectors",
      typeTabs(name, state),
      tabs("Status", statuses.map(({ status, count }) => tab(status, { name, status }, status === selection.status, count))),
      tabs("Step", steps.map(at => tab(at.step, { name, status: at.status, step: at.step }, at.step === step, at.count)))),
    h("div.actions", state.mayAct && page.items.some(process => !process.hasEnded) && actionsForAll(selection, page)),
    table(["Id", "Position", "Last change"], page.items.map(rowOf), "No process has this status."),
    page.next && h("p", h("a", { href: linkTo("processes", { ...selection, cursor: page.next }) }, "Next page"))];
}

/** Returns the buttons that repair all listed processes. A skip needs a step, because it would otherwise skip different steps. */
function actionsForAll({ name, status, step }, page) {
  const count = page.counts.find(counted => counted.status === status && (counted.step ?? null) === (step ?? null))?.count ?? 0;
  const subject = `${number(count)} ${status.toLowerCase()} ${count === 1 ? "process" : "processes"}`;
  const send = action => act(`processes/${action}-all`, { name, status, step }, `The requests to ${action} are queued.`);

  async function confirmAndSend(action, question, effect, label) {
    if (await confirmed(question, effect, label)) await send(action);
  }

  const skip = () => confirmAndSend(
    "skip", `Skip ${step} in ${subject}?`, "They continue without it. If its work is needed, do it by hand.", "Skip it in all");
  const cancel = () => confirmAndSend("cancel", `Cancel ${subject}?`, "Their steps are undone in reverse.", "Undo their steps");
  return [
    status !== "Waiting" && button("Retry all now", () => send("retry"), { tone: "primary" }),
    step && button(`Skip ${step} in all`, skip),
    status !== "Undoing" && button("Cancel all", cancel, { tone: "danger" })];
}

async function details({ name, id }, overview, signal) {
  const { process, idempotencyKey, error, undoReason, timeline, state } = await get("processes", { name, id }, signal);
  const title = h("h1", `Process ${name} ${id}`);
  if (!process) return [title, h("p.card.empty", "This process has not started, or was deleted after its retention period.")];
  const traceOf = ({ traceId }) => traceId && overview.traceUrl
    && [" ", h("a", { href: overview.traceUrl + traceId, target: "_blank", rel: "noreferrer" }, "Trace")];
  return [title, h("p", positionOf(process)),
    h("div", undoReason && h("p", `Reason for the undo: ${undoReason}`), error && h("p.banner.bad", error)),
    h("div", idempotencyKey && h("p", `Idempotency key of ${process.step}: ${idempotencyKey}`)),
    h("div.actions", overview.mayAct && !process.hasEnded && actionsOf(name, process)),
    h("h2", "Timeline"),
    table(["Time", "Step", "What happened"],
      timeline.map((entry, index) => [index, preciseTime(entry.at), entry.step, [entry.text, traceOf(entry)]])),
    state && [h("h2", "State"), h("div.fields.record", facts(Object.entries(state)))]];
}

/** Describes a process as in "hotel, attempt 4 of 6, next at 12:03". */
function positionOf({ status, hasEnded, step, isUndoing, attempt, maxAttempts, awaitedSignal, dueAt, skipped }) {
  const due = hasEnded ? "kept until" : status === "Waiting" && awaitedSignal ? "timeout at" : "next at";
  const parts = [
    step && (isUndoing ? `undo of ${step}` : step),
    awaitedSignal && `needs the signal ${awaitedSignal}`,
    maxAttempts && `attempt ${attempt} of ${maxAttempts}`,
    skipped && `${skipped} skipped by an operator`,
    dueAt && `${due} ${exactTime(dueAt)}`];
  return [badge(tones[status], status), " ", parts.filter(Boolean).join(", ")];
}

function actionsOf(name, { id, visit, status, step, isUndoing, awaitedSignal }) {
  const send = action => act(`processes/${action}`, { name, id, visit }, `The request to ${action} ${id} is queued.`);
  const subject = isUndoing ? `the undo of ${step}` : step;
  const skip = async () => await confirmed(`Skip ${subject}?`,
    "The process continues without it. If its work is needed, do it by hand.", "Skip it") && send("skip");
  const cancel = async () => await confirmed(`Cancel ${id}?`, "Its steps are undone in reverse.", "Undo its steps") && send("cancel");
  return [
    !(status === "Waiting" && awaitedSignal) && button("Retry now", () => send("retry"), { tone: "primary" }),
    step && button(`Skip ${subject}`, skip),
    !isUndoing && button("Cancel the process", cancel, { tone: "danger" })];
}
