// Pauses and resumes consumer groups. Each action applies to one stream of a group.
import { act } from "./api.js";
import { list } from "./format.js";
import { button } from "./widgets.js";

export const groupsOf = state => state.streams.flatMap(stream => stream.groups);

/** Returns true if an operator has paused a group or a tenant, or a handler holds it. Resuming ends both. */
export const isStopped = ({ isPaused, heldFor }) => Boolean(isPaused || heldFor);

export function pauseButton(status, state) {
  const running = otherStreamsOf(status, state).filter(other => !other.isPaused);
  const remark = running.length > 0 ? ` It still handles ${namesOf(running)}.` : "";
  return groupButton("Pause", status, `paused in all instances.${remark}`, "plain");
}

export function resumeButton(status, state) {
  const stopped = otherStreamsOf(status, state).filter(isStopped);
  const remark = stopped.length > 0 ? ` It still does not handle ${namesOf(stopped)}.` : "";
  return groupButton("Resume", status, `resumed in all instances.${remark}`, "primary");
}

function groupButton(verb, { stream, group }, outcome, tone) {
  const subject = `${group} of ${stream}`;
  const send = () => act(`groups/${verb.toLowerCase()}`, { stream, group }, `The group ${subject} is ${outcome}`);
  return button(verb, send, { subject, tone });
}

function otherStreamsOf({ stream, group }, state) {
  return groupsOf(state).filter(other => other.group === group && other.stream !== stream && !other.isExternal);
}

function namesOf(statuses) {
  return list(statuses.map(status => status.stream));
}
