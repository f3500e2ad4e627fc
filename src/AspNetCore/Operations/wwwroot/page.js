import { get, hasToken, signOut } from "./api.js";
import { badge, button, h, linkTo, render } from "./dom.js";
import { events } from "./events.js";
import { jobs } from "./jobs.js";
import { locks } from "./locks.js";
import { overview, recordSample } from "./overview.js";
import { processes } from "./processes.js";
import { servers } from "./servers.js";
import { services } from "./services.js";
import { story } from "./story.js";

const refreshMilliseconds = 2_000;
// Each view is a function that takes its element, its parameters and an abort signal. It returns a function that
// refreshes the view.
const views = new Map(Object.entries({ overview, events, story, processes, jobs, locks, services, servers }));
const [problem, search] = [document.getElementById("problem"), document.querySelector("#search input")];
let leaving, refreshView, timer, latest;
let refreshes = 0;

function navigate() {
  const [, wanted, query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash);
  const [name, parameters] = [views.has(wanted) ? wanted : "overview", Object.fromEntries(new URLSearchParams(query))];
  leaving?.abort();
  leaving = new AbortController();
  const root = document.getElementById("view");
  // Keeps the elements if only a filter has changed, so that this filter keeps the focus.
  if (root.dataset.name !== name) {
    if (root.contains(document.activeElement)) document.querySelector("main").focus();
    root.replaceChildren();
  }
  [root.dataset.name, search.value] = [name, parameters.search ?? parameters.id ?? ""];
  document.querySelectorAll("header nav a").forEach(link => { link.ariaCurrent = link.hash === `#${name}` ? "page" : null; });
  refreshView = views.get(name)(root, parameters, leaving.signal);
  refresh();
}

async function refresh() {
  clearTimeout(timer);
  const own = ++refreshes;
  let failure = null;
  try {
    const state = await get("overview");
    if (own !== refreshes) return;
    latest = state;
    recordSample(state);
    document.title = `Operations · ${state.application}`;
    document.getElementById("application").textContent = state.application;
    showStandby(state.standby);
    if (!state.standby) await refreshView(state);
  } catch (error) {
    failure = `${error.message}${latest ? " The data below may be out of date." : ""}`;
  }
  if (own !== refreshes) return;
  render(problem, failure);
  problem.hidden = failure === null;
  render(document.getElementById("user"), latest?.mayAct === false && badge("neutral", "Read-only"),
    latest?.user && h("span", latest.user), hasToken() && button("Sign out", signOut));
  // A forgotten tab must not keep Redis busy.
  if (!document.hidden) timer = setTimeout(refresh, refreshMilliseconds);
}

/** A standby has no primary to read from, so one notice replaces all views. */
function showStandby(standby) {
  const notice = document.getElementById("standby");
  notice.hidden = !standby;
  document.getElementById("view").hidden = Boolean(standby);
  render(notice, standby && [
    h("h1", "Standby region"),
    h("p.banner.info", `Region ${standby.region} is the standby, and keeps a copy of the data. `
      + `Region ${standby.activeRegion} is active: open its page to see events, jobs and locks.`),
  ]);
}

document.getElementById("search").onsubmit = event => {
  event.preventDefault();
  const text = search.value.trim();
  const link = event.submitter?.value === "events" ? linkTo("events", { search: text }) : linkTo("story", { id: text });
  if (location.hash === link) navigate();
  else location.hash = link;
};
addEventListener("keydown", event => {
  if (event.key === "/" && !event.target.closest("input, textarea, select, dialog")) {
    event.preventDefault();
    search.select();
    search.focus();
  }
});
addEventListener("hashchange", navigate);
addEventListener("reopen", navigate);
addEventListener("changed", refresh);
document.addEventListener("visibilitychange", () => document.hidden || refresh());
navigate();
