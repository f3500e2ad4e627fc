// Counts the dead letters that a list selects, and asks before an action on all of them.
import { get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { sourcesOf } from "./event.js";
import { count, number, sum } from "./format.js";
import { notify } from "./widgets.js";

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
  const targets = await countAll(sources, signal);
  const total = number(sum(targets, target => target.count));
  return targets.some(target => target.hasMore) ? `${total}+` : total;
}

/** Returns the streams with the limit of the action in each, or null unless the operator confirms the action. */
export async function confirmDeadLetters(action, overview, filter) {
  let targets;
  try {
    // The action affects only the dead letters that are counted here, not those that arrive later.
    targets = await countAll(sourcesOf(overview, "dead", filter));
  } catch (error) {
    notify(error.message, { isError: true });
    return null;
  }

  const names = targets.map(target => target.stream).join(", ");
  const question = `${action.verb} ${describe(targets, filter)}?`;
  const details = `${action.consequence} Dead letters that arrive from now on are not affected. Streams: ${names}.`;
  const isConfirmed = await confirmed(question, details, action.verb, action.tone);
  return isConfirmed ? targets : null;
}

async function countAll(sources, signal) {
  const counted = await Promise.all(sources.map(countIn));
  return counted.filter(target => target.count > 0 || target.hasMore);

  async function countIn({ stream, group }) {
    const letters = await get("dead-letters", { stream, group }, signal);
    return { ...letters, stream };
  }
}

function describe(targets, { group, search }) {
  const isCounted = !search && !targets.some(target => target.hasMore);
  const subject = isCounted ? count(sum(targets, target => target.count), "dead letter") : "all dead letters";
  const parts = [subject, group && `of the group ${group}`, search && `that match “${search}”`];
  return parts.filter(Boolean).join(" ");
}
