export function linkTo(view, parameters = {}) {
  const present = Object.entries(parameters).filter(([, value]) => value);
  return `#${view}?${new URLSearchParams(present)}`;
}

/** Refreshes the current view at once. */
export const refreshNow = () => dispatchEvent(new Event("changed"));

/** Opens the current view again, so that it repeats its search. */
export const reopen = () => dispatchEvent(new Event("reopen"));
