import { byId } from "./dom.js";

// The minimum interval between announcements. A flash sale causes more updates than a screen reader can read out.
const pauseMilliseconds = 1500;
const waiting = new Map();
let timer = null;

/** Announces a text to screen readers after a short delay. A later text about the same subject replaces it. */
export function announce(subject, text) {
  waiting.set(subject, text);
  timer ??= setTimeout(() => {
    timer = null;
    byId("said").textContent = [...waiting.values()].join(" ");
    waiting.clear();
  }, pauseMilliseconds);
}
