// Counts the dead letters that a list selects, and asks before an action on all of them.
import { get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { sourcesOf, streamFailuresOf } from "./event.js";
import { count, figure, sum } from "./format.js";
import { notify, withLoadingSign } from "./widgets.js";

export const requeueAll = {
  path: "dead-letters/requeue-all",
  verb: "Requeue",
  outcome: "Requeued",
  consequence: "Their groups handle them again.",
  tone: "primary",
};
export const deleteAll = {
  path: "dead-letters/delete-all",
  verb: "Delete",
  outcome: "Deleted",
  consequence: "You cannot undo this.",
  tone: "danger",
};

/** Returns the number as a text. */
export async function countDeadLettersOfGroup(overview, filter, signal) {
  const sources = sourcesOf(overview, "dead", filter).filter(source => source.size > 0);
  const targets = await countAll(sources, filter.search, signal);
  const isComplete = !targets.some(target => target.hasMore) && streamFailuresOf(overview, filter).length === 0;
  return figure(sum(targets, target => target.count), isComplete);
}

/** Returns the streams with the limit of the action in each, or null unless the operator confirms the action. */
export async function confirmDeadLetters(action, overview, filter) {
  let targets;
  try {
    // The action affects only the dead letters that are counted here, not those that arrive later.
    targets = await withLoadingSign(countAll(sourcesOf(overview, "dead", filter), filter.search));
  } catch (error) {
    notify(`The dead letters cannot be counted, so none was changed. ${error.message}`, { isError: true });
    return null;
  }

  if (targets.length === 0) {
    notify("These dead letters are gone. Someone may have requeued or deleted them.", { isError: true });
    return null;
  }

  const names = targets.map(target => target.stream).join(", ");
  const question = `${action.verb} ${describe(targets, filter)}?`;
  const details = `${action.consequence} Dead letters that arrive from now on are not affected. Streams: ${names}.`;
  const isConfirmed = await confirmed(question, details, action.verb, action.tone);
  return isConfirmed ? targets : null;
}

async function countAll(sources, search, signal) {
  const counted = await Promise.all(sources.map(countIn));
  return counted.filter(target => target.count > 0 || target.hasMore);

  async function countIn({ stream, group }) {
    const letters = await get("dead-letters", { stream, group, search }, signal);
    return { ...letters, stream };
  }
}

function describe(targets, { group, search }) {
  const counted = count(sum(targets, target => target.count), "dead letter");
  const subject = targets.some(target => target.hasMore) ? `at least ${counted}` : counted;
  const parts = [subject, group && `of the group ${group}`, search && `matching “${search}”`];
  return parts.filter(Boolean).join(" ");
}
