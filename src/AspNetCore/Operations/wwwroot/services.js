import { act } from "./api.js";
import { confirmed } from "./dialogs.js";
import { badge, button, h, render, table } from "./dom.js";
import { time } from "./format.js";
import { migrationsOf } from "./migrations.js";

/** Returns the instances that run a consumer group, including the last one of a service that has stopped. */
export const instancesOf = (state, { stream, group }) =>
  state.instances.filter(instance => instance.groups.some(own => own.stream === stream && own.group === group));

const workOf = (groups, jobs) => [...new Set([...groups.map(own => own.group), ...jobs.map(job => job.name)])].join(", ");

export const services = root => state => render(root, h("h1", "Services"),
  h("p.muted", "Each instance reports to Redis every five seconds. It counts as stopped after 20 seconds of silence. "
    + "If a service is gone for good, choose Forget. This only removes it from this page."),
  h("div", state.instancesError && h("p.banner.bad", `The state of other instances is unknown: ${state.instancesError}`)),
  table(["Service", "State", "Groups and jobs", "Failed health checks"],
    state.instances.toSorted((a, b) => a.service.localeCompare(b.service) || a.id.localeCompare(b.id))
      .map(instance => rowOf(instance, state.mayAct))),
  migrationsOf(state));

function rowOf({ id, service, process, isRunning, at, groups, jobs, failedChecks }, mayAct) {
  const forget = async () => await confirmed(`Forget ${service}?`,
    "Do this only for a service that will not return. The page then omits its jobs, and the streams that only it has used.", "Forget")
    && act("services/forget", { name: service }, `The service ${service} was forgotten.`);
  const work = workOf(groups, jobs);
  if (!isRunning) {
    return [id, [h("b.service", service), h("small", process)], [badge("bad", "Not running"), h("small", "Last seen ", time(at))], work,
      mayAct && button("Forget", forget, { subject: service })];
  }
  return [id, [h("b.service", service), h("small", process)],
    failedChecks.length > 0 ? badge("warn", "Has problems") : badge("good", "Healthy"), work,
    failedChecks.length === 0 ? h("span.muted", "none")
      : failedChecks.map(check => h("div", h("b", check.name), ` ${check.description ?? ""}`))];
}
