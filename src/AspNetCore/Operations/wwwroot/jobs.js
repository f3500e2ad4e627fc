import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { h, render } from "./dom.js";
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

const nameOf = job => job.argument === null ? job.name : `${job.name} (${job.argument})`;

export function jobs(root, parameters, leaving) {
  let pages = 1;
  return refresh;

  async function refresh(state) {
    const names = new Set(state.instances.flatMap(instance => instance.jobs).map(job => job.name));
    const results = await Promise.all([...names].map(name => readJobs(name, pages, leaving)));
    if (leaving.aborted) {
      return;
    }

    const hasMore = results.some(result => result.hasMore);
    const failures = results.map(result => result.failure).filter(Boolean);
    const list = table({
      items: results.flatMap(result => result.items),
      keyOf: nameOf,
      columns: [
        { title: "Job", cell: job => [h("b", nameOf(job)), h("small", h("code", job.cron), ` ${job.timeZone}`)] },
        { title: "Next run", cell: nextRunOf },
        { title: "Last runs", cell: historyOf },
        state.mayAct && { title: "Action", cell: actionsOf },
      ],
      emptyText: failures.length === 0 && "No service has recurring jobs.",
    });
    render(root,
      h("h1", "Recurring jobs"),
      h("div", failures.map(errorBanner)),
      list,
      hasMore && h("p", button("Show more", showMore)));
  }

  function showMore() {
    pages++;
    refreshNow();
  }
}

/** Reads the first pages of the jobs with one name. If they cannot be read, returns the reason. */
async function readJobs(name, pages, signal) {
  const items = [];
  let cursor;
  try {
    for (let number = 0; number < pages && cursor !== null; number++) {
      const page = await get("jobs", { name, cursor }, signal);
      items.push(...page.items);
      cursor = page.next;
    }
    return { items, hasMore: cursor !== null };
  } catch (error) {
    return { items, failure: `The job ${name} cannot be read: ${error.message}` };
  }
}

function nextRunOf({ isPaused, nextRun }) {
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
  const mayCancel = last && outcomes[last.outcome].mayCancel;
  const pauseOrResume = job.isPaused
    ? button("Resume", () => send("resume", "is resumed"), { subject, tone: "primary" })
    : button("Pause", () => send("pause", "is paused"), { subject });
  return h("div.actions",
    button("Run now", () => send("run", "will run now"), { subject }),
    pauseOrResume,
    mayCancel && button("Cancel", cancel, { subject, tone: "danger" }));

  function send(action, outcome, occurrence) {
    const request = { name: job.name, argument: job.argument, occurrence };
    return act(`jobs/${action}`, request, `The job ${subject} ${outcome}.`);
  }

  async function cancel() {
    const consequence = "It is not repeated. The schedule continues.";
    if (await confirmed(`Cancel the current run of ${subject}?`, consequence, "Cancel the run")) {
      await send("cancel", "was cancelled", last.occurrence);
    }
  }
}
