// Counts the dead letters that a list selects, and asks before an action on all of them.
import { get } from "./api.js";
import { choose } from "./dialogs.js";
import { h } from "./dom.js";
import { sourcesOf, streamFailuresOf } from "./event.js";
import { count, figure, sum } from "./format.js";
import { notify, withLoadingSign } from "./widgets.js";

export const compensationRisk = "A give-up handler has run, and may have refunded an order, for example. "
  + "After a requeue, the event takes effect in spite of that.";

export const requeueAll = {
  path: "dead-letters/requeue-all",
  verb: "Requeue",
  outcome: "Requeued",
  consequence: "Their groups handle them again.",
  tone: "primary",
  skipsCompensated: true,
};
export const deleteAll = {
  path: "dead-letters/delete-all",
  verb: "Delete",
  outcome: "Deleted",
  consequence: "You cannot undo this.",
  tone: "danger",
};

const compensationChoices = [
  { verb: "Requeue only the others", tone: "primary" },
  { verb: "Requeue the compensated too", tone: "danger", evenIfCompensated: true },
];

/** Returns the number as a text. */
export async function countDeadLettersOfGroup(overview, filter, signal) {
  const sources = sourcesOf(overview, "dead", filter).filter(source => source.size > 0);
  const targets = await countAll(sources, { search: filter.search }, signal);
  const isComplete = !targets.some(target => target.hasMore) && streamFailuresOf(overview, filter).length === 0;
  return figure(sum(targets, target => target.count), isComplete);
}

/**
 * Returns the targets, which are the streams with the limit of the action in each, and whether the operator has
 * included compensated events. Returns null unless the operator confirms the action.
 */
export async function confirmDeadLetters(action, overview, filter) {
  const { search } = filter;
  const sources = sourcesOf(overview, "dead", filter);
  let targets;
  let compensated = [];
  try {
    // The action affects only the dead letters that are counted here, not those that arrive later.
    targets = await withLoadingSign(countAll(sources, { search }));
    if (action.skipsCompensated) {
      compensated = await withLoadingSign(countAll(sources, { search, compensated: true }));
    }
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
  const warning = compensated.some(target => target.count > 0)
    && h("p.banner.warn", `Compensated: ${describe(compensated, {})}. ${compensationRisk}`);
  const choices = warning ? compensationChoices : [action];
  const choice = await choose(question, [h("p", details), warning], choices);
  return choice ? { targets, evenIfCompensated: choice.evenIfCompensated } : null;
}

async function countAll(sources, conditions, signal) {
  const counted = await Promise.all(sources.map(countIn));
  return counted.filter(target => target.count > 0 || target.hasMore);

  async function countIn({ stream, group }) {
    const letters = await get("dead-letters", { stream, group, ...conditions }, signal);
    return { ...letters, stream };
  }
}

function describe(targets, { group, search }) {
  const counted = count(sum(targets, target => target.count), "dead letter");
  const subject = targets.some(target => target.hasMore) ? `at least ${counted}` : counted;
  const parts = [subject, group && `of the group ${group}`, search && `matching “${search}”`];
  return parts.filter(Boolean).join(" ");
}
