import { h } from "./dom.js";

// A duration is shown in the largest unit for which it is at least `min`. All values are in seconds.
const units = [
  { name: "d", size: 86_400, min: 2 * 86_400 },
  { name: "h", size: 3_600, min: 2 * 3_600 },
  { name: "min", size: 60, min: 2 * 60 },
  { name: "s", size: 1, min: 1 },
];
const millisecond = { name: "ms", size: 0.001 };

const preciseFormat = {
  month: "short",
  day: "numeric",
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  fractionalSecondDigits: 3,
};

export const number = value => value?.toLocaleString("en") ?? "unknown";

/** Formats a number of which a part may be unknown. A zero would look healthy while Redis is unavailable. */
export function figure(known, isComplete) {
  if (isComplete) {
    return number(known);
  }

  return known > 0 ? `${number(known)}+` : "?";
}

export const list = texts => new Intl.ListFormat("en").format(texts);

export const count = (value, noun, plural = `${noun}s`) => `${number(value)} ${value === 1 ? noun : plural}`;

export const sum = (items, valueOf) => items.reduce((total, item) => total + (valueOf(item) ?? 0), 0);

export const megabytes = bytes => `${number(Math.round(bytes / 104_857.6) / 10)}\u00a0MB`;

/** Formats a .NET TimeSpan, such as "1.02:03:04.5". */
export const timeSpan = text => duration(secondsIn(text));

/** Shows when a wait ends. Its remaining time is a .NET TimeSpan. */
export const endOfWait = text => time(new Date(Date.now() + 1000 * secondsIn(text)).toISOString());

export const exactTime = at => new Date(at).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

export const preciseTime = at => h("time", { datetime: at }, new Date(at).toLocaleString(undefined, preciseFormat));

export const time = at => h("time", { datetime: at, title: exactTime(at) }, relativeTime(at));

function secondsIn(text) {
  const match = /^(?:(?<days>\d+)\.)?(?<hours>\d+):(?<minutes>\d+):(?<seconds>[\d.]+)$/.exec(text ?? "");
  if (!match) {
    return 0;
  }

  const { days = 0, hours, minutes, seconds } = match.groups;
  return Number(days) * 86_400 + Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds);
}

function relativeTime(at) {
  const secondsAhead = (new Date(at) - Date.now()) / 1000;
  if (Math.abs(secondsAhead) < 1) {
    return "now";
  }

  return secondsAhead > 0 ? `in ${duration(secondsAhead)}` : `${duration(-secondsAhead)} ago`;
}

function duration(seconds) {
  const unit = units.find(({ min }) => seconds >= min) ?? millisecond;
  return `${number(Math.round(seconds / unit.size))}\u00a0${unit.name}`;
}
