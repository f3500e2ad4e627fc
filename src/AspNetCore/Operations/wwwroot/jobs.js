import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { badge, button, h, render, table } from "./dom.js";
import { duration, exactTime, seconds, time } from "./format.js";

const outcomes = {
  Running: ["info", "Running"], Succeeded: ["good", "Succeeded"], Failed: ["warn", "Failed"], Interrupted: ["warn", "Interrupted"],
  GivenUp: ["bad", "Given up"], Cancelled: ["neutral", "Cancelled"], Skipped: ["warn", "Skipped"],
};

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

export function jobs(root, parameters, signal) {
  let pages = 1;
  return async state => {
    const names = new Set(state.instances.flatMap(instance => instance.jobs.map(job => job.name)));
    const results = await Promise.all([...names].map(name => readJobs(name, pages, signal)));
    if (signal.aborted) return;
    const items = results.flatMap(result => result.items);
    const hasMore = results.some(result => result.hasMore);
    const failures = results.filter(result => result.failure);
    render(root, h("h1", "Recurring jobs"),
      h("div", failures.map(({ failure }) => h("p.banner.bad", failure))),
      table(["Job", "Next run", "Last runs", ...state.mayAct ? ["Action"] : []], items.map(job => rowOf(job, state.mayAct)),
        failures.length === 0 && "No service has recurring jobs."),
      hasMore && h("p", button("Show more", () => {
        pages++;
        dispatchEvent(new Event("changed"));
      })));
  };
}

function rowOf(job, mayAct) {
  const subject = job.argument === null ? job.name : `${job.name} (${job.argument})`;
  const send = (action, outcome, occurrence) =>
    act(`jobs/${action}`, { name: job.name, argument: job.argument, occurrence }, `The job ${subject} ${outcome}.`);
  const cancel = async () => await confirmed(`Cancel the current run of ${subject}?`, "It is not repeated. The schedule continues.",
    "Cancel the run") && send("cancel", "was cancelled", last.occurrence);
  const describe = run => [badge(...outcomes[run.outcome]), " ", time(run.startedAt),
    run.duration && `, took ${duration(seconds(run.duration))}`, run.error && h("span.error", run.error)];
  const [last, ...earlier] = job.history;
  return [subject, [h("b", subject), h("small", h("code", job.cron), ` ${job.timeZone}`)],
    job.isPaused ? badge("warn", "Paused") : job.nextRun ? [time(job.nextRun), h("small", exactTime(job.nextRun))] : "never",
    !last ? h("span.muted", "none") : [h("div", describe(last)), earlier.length > 0
      && h("details", h("summary", `${earlier.length} earlier`), h("ol.runs", earlier.map(run => h("li", describe(run)))))],
    ...mayAct ? [h("div.actions", button("Run now", () => send("run", "will run now"), { subject }),
      job.isPaused ? button("Resume", () => send("resume", "is resumed"), { subject, tone: "primary" })
        : button("Pause", () => send("pause", "is paused"), { subject }),
      ["Running", "Failed", "Interrupted"].includes(last?.outcome) && button("Cancel", cancel, { subject, tone: "danger" }))] : []];
}
