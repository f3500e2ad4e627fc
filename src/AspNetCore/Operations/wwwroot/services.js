import { act } from "./api.js";
import { confirmed } from "./dialogs.js";
import { h, render } from "./dom.js";
import { time } from "./format.js";
import { migrationsOf } from "./migrations.js";
import { badge, button, errorBanner, muted, table } from "./widgets.js";

const hint = "Each instance reports to Redis every five seconds. It counts as stopped after 20 seconds of silence. "
  + "If a service is gone for good, choose Forget. This only removes it from this page.";

const byServiceAndId = (a, b) => a.service.localeCompare(b.service) || a.id.localeCompare(b.id);

export function services(root) {
  return state => render(root,
    h("h1", "Services"),
    h("p.muted", hint),
    h("div", state.instancesError && errorBanner(`The state of other instances is unknown: ${state.instancesError}`)),
    instanceTable(state),
    migrationsOf(state));
}

function instanceTable({ instances, mayAct }) {
  return table({
    items: instances.toSorted(byServiceAndId),
    keyOf: instance => instance.id,
    columns: [
      { title: "Service", cell: instance => [h("b.service", instance.service), h("small", instance.process)] },
      { title: "State", cell: stateOf },
      { title: "Groups and jobs", cell: workOf },
      { title: "Failed health checks", cell: instance => checksOf(instance, mayAct) },
    ],
  });
}

function stateOf({ isRunning, at, failedChecks }) {
  if (!isRunning) {
    return [badge("bad", "Not running"), h("small", "Last seen ", time(at))];
  }

  return failedChecks.length > 0 ? badge("warn", "Has problems") : badge("good", "Healthy");
}

function workOf({ groups, jobs }) {
  const names = new Set([...groups.map(own => own.group), ...jobs.map(job => job.name)]);
  return [...names].join(", ");
}

function checksOf({ service, isRunning, failedChecks }, mayAct) {
  if (!isRunning) {
    return mayAct && button("Forget", () => forget(service), { subject: service });
  }
  if (failedChecks.length === 0) {
    return muted("none");
  }

  return failedChecks.map(check => h("div", h("b", check.name), " ", check.description));
}

async function forget(service) {
  const consequence = "Do this only for a service that will not return. "
    + "The page then omits its jobs, and the streams that only it has used.";
  if (await confirmed(`Forget ${service}?`, consequence, "Forget")) {
    await act("services/forget", { name: service }, `The service ${service} was forgotten.`);
  }
}
