import { h } from "./dom.js";

export const number = value => value == null ? "unknown" : value.toLocaleString("en");

export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;

export const sum = (items, valueOf) => items.reduce((total, item) => total + (valueOf(item) ?? 0), 0);

/** Converts a .NET TimeSpan, such as "1.02:03:04.5", to seconds. */
export function seconds(timeSpan) {
  const [, days = 0, hours = 0, minutes = 0, rest = 0] = /^(?:(\d+)\.)?(\d+):(\d+):([\d.]+)$/.exec(timeSpan ?? "") ?? [];
  return ((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(rest);
}

export function duration(total) {
  const [size, unit] = [[86_400, "d"], [3_600, "h"], [60, "min"], [1, "s"]].find(([size]) => total >= (size > 1 ? 2 * size : 1))
    ?? [0.001, "ms"];
  return `${number(Math.round(total / size))}\u00a0${unit}`;
}

export const exactTime = at => new Date(at).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

export const preciseTime = at => h("time", { datetime: at }, new Date(at).toLocaleString(undefined,
  { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 }));

export const megabytes = bytes => `${number(Math.round(bytes / 104_857.6) / 10)}\u00a0MB`;

export function time(at) {
  const ahead = (new Date(at) - Date.now()) / 1000;
  return h("time", { datetime: at, title: exactTime(at) },
    Math.abs(ahead) < 1 ? "now" : ahead > 0 ? `in ${duration(ahead)}` : `${duration(-ahead)} ago`);
}
