import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { h, render } from "./dom.js";
import { reportFailuresOf } from "./event.js";
import { exactTime, time, timeSpan } from "./format.js";
import { refreshNow } from "./navigation.js";
import { badge, button, errorBanner, muted, table } from "./widgets.js";

const outcomes = {
  Running: { tone: "info", text: "Running", mayCancel: true },
  Succeeded: { tone: "good", text: "Succeeded" },
  Failed: { tone: "warn", text: "Failed", mayCancel: true },
  Interrupted: { tone: "warn", text: "Interrupted", mayCancel: true },
  GivenUp: { tone: "bad", text: "Given up" },
  Cancelled: { tone: "neutral", text: "Cancelled" },
  Skipped: { tone: "warn", text: "Skipped" },
};

const pageSize = 100;

const nameOf = job => job.argument === null ? job.name : `${job.name} (${job.argument})`;
const includes = (text, part) => text.toLowerCase().includes(part.toLowerCase());

export function jobs(root, parameters, leaving) {
  // A field that the user has changed ignores its attributes, so each visit needs a new one.
  const visit = `${performance.now()}`;
  let pages = 1;
  let search = parameters.job ?? "";
  return refresh;

  async function refresh(state) {
    const names = new Set(state.instances.flatMap(instance => instance.jobs).map(job => job.name));
    const wanted = search;
    const results = await Promise.all([...names].map(name => readJobs(name, wanted, pages, leaving)));
    if (leaving.aborted || wanted !== search) {
      return;
    }

    const hasMore = results.some(result => result.hasMore);
    const ownFailures = results.map(result => result.failure).filter(Boolean);
    const failures = [...reportFailuresOf(state, "jobs"), ...ownFailures];
    const noMatch = hasMore ? `None of the first jobs matches “${search}”.` : `No job matches “${search}”.`;
    const list = table({
      items: results.flatMap(result => result.items),
      keyOf: nameOf,
      columns: [
        { title: "Job", cell: job => [h("b", nameOf(job)), h("small", h("code", job.cron), ` ${job.timeZone}`)] },
        { title: "Next run", cell: nextRunOf },
        { title: "Last runs", cell: historyOf },
        state.mayAct && { title: "Action", cell: actionsOf },
      ],
      emptyText: failures.length === 0 && (search ? noMatch : "No service has recurring jobs."),
    });
    render(root,
      h("h1", "Recurring jobs"),
      h("div.toolbar", names.size > 0 && searchBox()),
      h("div", failures.map(errorBanner)),
      list,
      hasMore && h("p", button("Show more", showMore)));
  }

  function searchBox() {
    const label = "Filter by name, argument or schedule";
    const attributes = { "data-key": visit, value: parameters.job, "aria-label": label, placeholder: label, oninput };
    return h("input.filter", attributes);
  }

  function oninput(event) {
    search = event.target.value.trim();
    pages = 1;
    refreshNow();
  }

  function showMore() {
    pages++;
    return refreshNow();
  }
}

/** Reads the first jobs with one name that match a text. If they cannot be read, returns the reason. */
async function readJobs(name, text, pages, signal) {
  try {
    // The service searches only the arguments, because it would have to read each job for its schedule.
    const search = argumentIn(text, name);
    const byArgument = await read(search);
    return byArgument.items.length > 0 || !search ? byArgument : await read(null);
  } catch (error) {
    return { items: [], failure: `The job ${name} cannot be read: ${error.message}` };
  }

  async function read(search) {
    const items = [];
    let cursor;
    while (items.length < pages * pageSize && cursor !== null) {
      const page = await get("jobs", { name, search, cursor }, signal);
      items.push(...page.items);
      cursor = page.next;
    }
    return { items: items.filter(job => matches(job, text)), hasMore: cursor !== null };
  }
}

/** Returns the part of a text that belongs to the argument. The text may begin with the end of the job's name. */
function argumentIn(text, name) {
  if (includes(name, text)) {
    return null;
  }

  for (const separator of text.matchAll(/:| ?\(/g)) {
    const head = text.slice(0, separator.index);
    if (name.toLowerCase().endsWith(head.toLowerCase())) {
      return text.slice(separator.index + separator[0].length).replace(/\)$/, "");
    }
  }
  return text.replace(/\)$/, "");
}

/** The page writes a job as "name (argument)", and the health check as "name:argument". */
function matches(job, text) {
  const shown = `${nameOf(job)} ${job.cron} ${job.timeZone}`;
  return includes(shown, text) || includes(`${job.name}:${job.argument ?? ""}`, text);
}

function nextRunOf({ isPaused, nextRun, requestedAt }) {
  if (requestedAt) {
    return [badge("info", "Requested"), " ", isPaused && badge("warn", "Paused"), h("small", time(requestedAt))];
  }
  if (isPaused) {
    return badge("warn", "Paused");
  }

  return nextRun ? [time(nextRun), h("small", exactTime(nextRun))] : "never";
}

function historyOf(job) {
  const [last, ...earlier] = job.history;
  if (!last) {
    return muted("none");
  }

  const earlierRuns = h("ol.runs", earlier.map(run => h("li", describe(run))));
  return [
    h("div", describe(last)),
    earlier.length > 0 && h("details", h("summary", `${earlier.length} earlier`), earlierRuns),
  ];
}

function describe(run) {
  const { tone, text } = outcomes[run.outcome];
  const duration = run.duration && `, took ${timeSpan(run.duration)}`;
  return [badge(tone, text), " ", time(run.startedAt), duration, run.error && h("span.error", run.error)];
}

function actionsOf(job) {
  const subject = nameOf(job);
  const last = job.history[0];
  const isUnfinished = last && outcomes[last.outcome].mayCancel;
  const occurrence = isUnfinished ? last.occurrence : job.requestedAt;
  const pauseOrResume = job.isPaused
    ? button("Resume", () => send("resume", "is resumed"), { subject, tone: "primary" })
    : button("Pause", () => send("pause", "is paused"), { subject });
  // Without this, "Pause" would move under the pointer, where a second click would hit it.
  const placeholder = h("button.placeholder", "Run now");
  return h("div.actions",
    occurrence ? placeholder : button("Run now", () => send("run", "was asked to run"), { subject }),
    pauseOrResume,
    occurrence && button("Cancel", cancel, { subject, tone: "danger" }));

  function send(action, outcome) {
    const request = { name: job.name, argument: job.argument, occurrence };
    return act(`jobs/${action}`, request, `The job ${subject} ${outcome}.`);
  }

  async function cancel() {
    const consequence = "It is not repeated. The schedule continues.";
    if (await confirmed(`Cancel the current run of ${subject}?`, consequence, "Cancel the run")) {
      await send("cancel", "was cancelled");
    }
  }
}
