export function linkTo(view, parameters = {}) {
  const present = Object.entries(parameters).filter(([, value]) => value);
  return `#${view}?${new URLSearchParams(present)}`;
}

/** Refreshes the current view at once. The listener replaces the promise by one that ends with the refresh. */
export function refreshNow() {
  const detail = { refreshed: Promise.resolve() };
  dispatchEvent(new CustomEvent("changed", { detail }));
  return detail.refreshed;
}

/** Opens the current view again, so that it repeats its search. */
export const reopen = () => dispatchEvent(new Event("reopen"));

/** Signals to the current view that its refresh is slow or has failed. */
export const markOutdated = () => dispatchEvent(new Event("outdated"));

export const onOutdated = (listener, leaving) => addEventListener("outdated", listener, { signal: leaving });
