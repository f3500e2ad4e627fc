import { act, get } from "./api.js";
import { confirmed } from "./dialogs.js";
import { badge, button, h, render, table } from "./dom.js";
import { duration, exactTime, seconds, time } from "./format.js";

const lateMilliseconds = 60_000;
const outcomes = {
  Running: ["info", "Running"], Succeeded: ["good", "Succeeded"], Failed: ["warn", "Failed"], Interrupted: ["warn", "Interrupted"],
  GivenUp: ["bad", "Given up"], Cancelled: ["neutral", "Cancelled"], Skipped: ["warn", "Skipped"],
};

/** Reads the first pages of jobs for each job name. */
export async function readJobs(state, pages, signal) {
  const found = { items: [], hasMore: false };
  for (const name of new Set(state.instances.flatMap(instance => instance.jobs.map(job => job.name)))) {
    let cursor;
    for (let page = 0; page < pages && cursor !== null; page++) {
      const { items, next } = await get("jobs", { name, cursor }, signal);
      found.items.push(...items);
      cursor = next;
    }
    found.hasMore ||= cursor !== null;
  }
  return found;
}

export function jobProblem(job) {
  const outcome = job.history[0]?.outcome;
  if (job.isPaused) return "is paused";
  if (outcome === "GivenUp" || outcome === "Failed") return "has failed";
  return outcome !== "Running" && job.nextRun && Date.now() - new Date(job.nextRun) > lateMilliseconds ? "is overdue" : null;
}

export function jobs(root, parameters, signal) {
  let pages = 1;
  return async state => {
    const { items, hasMore } = await readJobs(state, pages, signal);
    if (signal.aborted) return;
    render(root, h("h1", "Recurring jobs"),
      table(["Job", "Next run", "Last runs", ...state.mayAct ? ["Action"] : []], items.map(job => rowOf(job, state.mayAct)),
        "No service has recurring jobs."),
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
