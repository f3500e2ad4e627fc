import { byId, h, render } from "./dom.js";
import { number } from "./format.js";

// The text of each button whose action is still running. The page reuses the element for other buttons.
const busyButtons = new WeakMap();
const slowWork = new Set();
let noticeTimer;

/**
 * Creates a table with a row for each item. A column has a title, a function that returns an item's cell, and
 * optionally isNumber. Columns that are false are omitted.
 */
export function table({ items, keyOf, columns, emptyText }) {
  if (items.length === 0) {
    return emptyText && h("p.card.empty", emptyText);
  }

  const shown = columns.filter(Boolean);
  const headers = shown.map(column => h(column.isNumber ? "th.number" : "th", { scope: "col" }, column.title));
  return h("div.card", h("table", h("thead", h("tr", headers)), h("tbody", items.map(rowOf))));

  function rowOf(item, index) {
    return h("tr", { "data-key": keyOf(item, index) }, shown.map(column => cellOf(item, column)));
  }

  function cellOf(item, column) {
    return h(column.isNumber ? "td.number" : "td", { "data-title": column.title }, column.cell(item));
  }
}

/** Lists names with their values, and omits those without a value. */
export function facts(items) {
  const known = items.filter(item => item.value != null);
  return h("dl", known.map(item => [h("dt", item.name), h("dd", item.value)]));
}

export const badge = (tone, text) => h(`span.badge.${tone}`, text);

export const errorBanner = text => h("p.banner.bad", text);

export const numberLink = (href, value, noun) =>
  value === 0 ? muted("0") : h("a", { href, "aria-label": `${number(value)} ${noun}` }, number(value));

export const muted = text => h("span.muted", text);

export const externalLink = (href, text) => h("a", { href, target: "_blank", rel: "noreferrer" }, text);

/**
 * Creates a button, which ignores the second half of a double click, and all clicks until its action has ended. The
 * subject lets screen readers distinguish buttons with the same text.
 */
export function button(text, action, { tone = "plain", subject, type = "button" } = {}) {
  const label = subject && `${text} ${subject}`;
  return h(`button.${tone}`, { type, onclick, "aria-label": label }, text);

  async function onclick(event) {
    const element = event.currentTarget;
    event.preventDefault();
    if (event.detail > 1 || busyButtons.get(element) === text) {
      return;
    }

    busyButtons.set(element, text);
    try {
      await action();
    } finally {
      busyButtons.delete(element);
    }
  }
}

/** Creates the button that Enter presses in a field of its form. */
export const submitButton = (text, action) => button(text, action, { tone: "primary", type: "submit" });

export function tab(text, { href, isCurrent, size }) {
  return h("a", { href, "aria-current": isCurrent && "true" }, text, size != null && muted(number(size)));
}

/** Shows a sign of loading while a promise is pending. The delay keeps the sign from flashing for quick work. */
export async function withLoadingSign(work, delayMilliseconds = 300) {
  const showSign = () => render(byId("loading"), slowWork.size > 0 && "Loading…");
  const timer = setTimeout(() => {
    slowWork.add(work);
    showSign();
  }, delayMilliseconds);
  try {
    return await work;
  } finally {
    clearTimeout(timer);
    slowWork.delete(work);
    showSign();
  }
}

/** Shows the outcome of an action. An error stays longer. */
export function notify(text, { isError = false } = {}) {
  const notice = byId("notice");
  notice.textContent = text;
  notice.className = isError ? "bad" : "good";
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => notice.replaceChildren(), isError ? 20_000 : 6_000);
}
