import { get, hasToken, signOut } from "./api.js";
import { closeDialogs } from "./dialogs.js";
import { byId, h, render } from "./dom.js";
import { events } from "./events.js";
import { jobs } from "./jobs.js";
import { locks } from "./locks.js";
import { linkTo, markOutdated } from "./navigation.js";
import { overview, recordSample } from "./overview.js";
import { sagas } from "./sagas.js";
import { servers } from "./servers.js";
import { services } from "./services.js";
import { story } from "./story.js";
import { badge, button, withLoadingSign } from "./widgets.js";

const refreshMilliseconds = 2_000;
// After this time, the figures count as old, and even a refresh that nobody waits for shows a sign of loading.
const slowRefreshMilliseconds = 3_000;
// Each view is a function that takes its element, its parameters and an abort signal. It returns a function that
// refreshes the view.
const views = new Map(Object.entries({ overview, events, story, sagas, jobs, locks, services, servers }));
const search = document.querySelector("#search input");
let leaving;
let refreshView;
let timer;
let latest;
let refreshes = 0;

function navigate() {
  const { wanted, query } = /^#?(?<wanted>[^?]*)\??(?<query>.*)$/s.exec(location.hash).groups;
  const name = views.has(wanted) ? wanted : "overview";
  const parameters = Object.fromEntries(new URLSearchParams(query));
  leaving?.abort();
  leaving = new AbortController();

  // Keeps the elements if only a filter has changed, so that this filter keeps the focus.
  const root = byId("view");
  if (root.dataset.name !== name) {
    if (root.contains(document.activeElement)) {
      document.querySelector("main").focus();
    }
    root.replaceChildren();
  }

  root.dataset.name = name;
  search.value = parameters.search ?? parameters.id ?? "";
  for (const link of document.querySelectorAll("header nav a")) {
    link.ariaCurrent = link.hash === `#${name}` ? "page" : null;
  }

  const openView = views.get(name);
  refreshView = openView(root, parameters, leaving.signal);
  withLoadingSign(refresh());
}

async function refresh() {
  clearTimeout(timer);
  refreshes++;
  const ownNumber = refreshes;
  const isNewest = () => ownNumber === refreshes;
  const slowTimer = setTimeout(() => isNewest() && showSlowRefresh(), slowRefreshMilliseconds);
  let failure = null;
  try {
    const state = await get("overview");
    if (isNewest()) {
      await show(state);
    }
  } catch (error) {
    failure = latest ? `${error.message} The data below may be out of date.` : error.message;
  }

  clearTimeout(slowTimer);
  if (!isNewest()) {
    return;
  }

  if (failure !== null) {
    markOutdated();
  }

  byId("slow").hidden = true;
  byId("slow").replaceChildren();
  render(byId("problem"), failure);
  byId("problem").hidden = failure === null;
  render(byId("user"),
    latest?.mayAct === false && badge("neutral", "Read-only"),
    latest?.user && h("span", latest.user),
    hasToken() && button("Sign out", signOut));

  // A forgotten tab must not keep Redis busy.
  if (!document.hidden) {
    timer = setTimeout(() => withLoadingSign(refresh(), slowRefreshMilliseconds), refreshMilliseconds);
  }
}

function showSlowRefresh() {
  if (latest && byId("problem").hidden) {
    byId("slow").hidden = false;
    render(byId("slow"), "The service or Redis is slow to answer. The data below may be out of date.");
  }

  markOutdated();
}

async function show(state) {
  latest = state;
  recordSample(state);
  document.title = `Operations · ${state.application}`;
  render(byId("application"), state.application);
  showStandby(state.standby);
  if (!state.standby) {
    await refreshView(state);
  }
}

/** A standby has no primary to read from, so one notice replaces all views. */
function showStandby(standby) {
  const notice = byId("standby");
  notice.hidden = !standby;
  byId("view").hidden = Boolean(standby);
  if (!standby) {
    notice.replaceChildren();
    return;
  }

  const text = `Region ${standby.region} is the standby, and keeps a copy of the data. `
    + `Region ${standby.activeRegion} is active: open its page to see events, jobs and locks.`;
  render(notice, h("h1", "Standby region"), h("p.banner.info", text));
}

function submitSearch(event) {
  event.preventDefault();
  const text = search.value.trim();
  const link = event.submitter?.value === "events" ? linkTo("events", { search: text }) : linkTo("story", { id: text });
  if (location.hash === link) {
    navigate();
  } else {
    location.hash = link;
  }
}

function focusSearchOnSlash(event) {
  if (event.key === "/" && !event.target.closest("input, textarea, select, dialog")) {
    event.preventDefault();
    search.select();
    search.focus();
  }
}

function refreshIfVisible() {
  if (!document.hidden) {
    withLoadingSign(refresh());
  }
}

byId("search").addEventListener("submit", submitSearch);
addEventListener("keydown", focusSearchOnSlash);
addEventListener("hashchange", closeDialogs);
addEventListener("hashchange", navigate);
addEventListener("reopen", navigate);
addEventListener("changed", event => {
  event.detail.refreshed = withLoadingSign(refresh());
});
document.addEventListener("visibilitychange", refreshIfVisible);
navigate();
