import { announce } from "./announce.js";
import { request } from "./api.js";
import { byId, h, render } from "./dom.js";
import { asDuration, asMoney, asTime } from "./format.js";
import { remember, remembered } from "./memory.js";
import { follow } from "./stream.js";

const maxOrders = 12;
// Browsers open at most six connections per host, and the product and system streams already use two of them.
const maxStreams = 2;
// Orders that were placed longer ago than this are not followed.
const maxAgeMilliseconds = 10 * 60_000;
// After this time without an update, the connection is used for the next order that needs one.
const turnMilliseconds = 10_000;

const steps = ["placed", "paid", "mailed"];

// The statuses, from earliest to latest. Each has the last completed step, and the label of the payment step.
const statuses = {
  placed: { step: "placed", payment: "Paid" },
  awaitingPayment: { step: "placed", payment: "Awaiting payment" },
  confirmed: { step: "paid", payment: "Paid" },
  rejected: { step: "paid", payment: "Declined", isUnpaid: true, isLast: true },
  cancelled: { step: "paid", payment: "Cancelled", isUnpaid: true },
  refunded: { step: "paid", payment: "Refunded", isUnpaid: true, isLast: true },
  mailed: { step: "mailed", payment: "Paid", isLast: true },
};
const ranks = Object.keys(statuses);

/** Shows the progress of the orders from this browser. */
export class Orders {
  // Newest first.
  #orders = [];
  // The orders that wait for a connection.
  #waiting = [];
  // The orders that have a connection, each with the function that closes it.
  #followed = new Map();

  /** Adds a new order. `by` names a simulated buyer. */
  add({ orderId, total, what, by }) {
    if (!by) {
      const ids = new Set([orderId, ...remembered()]);
      remember([...ids].slice(0, maxOrders));
    }
    this.#show({ orderId, total, what, by }, "placed");
  }

  /** Adds earlier orders from this browser. Reads each one by its ID, because the list of orders requires a token. */
  async restore() {
    const answers = await Promise.all(remembered().map(readOrder));
    // Adds the newest order last, because each one is inserted at the top.
    const orders = answers.filter(Boolean).sort((a, b) => Date.parse(a.placedAt) - Date.parse(b.placedAt));
    for (const { orderId, total, status, lines, placedAt } of orders) {
      const items = lines?.map(line => `${line.quantity} × ${line.sku}`).join(", ");
      const isOld = status !== "awaitingPayment" && Date.now() - Date.parse(placedAt) > maxAgeMilliseconds;
      this.#show({ orderId, total, what: items || "An order", isOld }, status);
    }
  }

  #show(details, status) {
    if (this.#orders.some(known => known.orderId === details.orderId)) {
      return;
    }

    const order = { ...details, status: "", stepTimes: {} };
    this.#orders.unshift(order);
    if (this.#orders.length > maxOrders) {
      this.#leave(this.#orders.pop());
    }
    if (!order.isOld) {
      this.#waiting.push(order);
    }

    advance(order, status);
    this.#draw();
    this.#followWaiting();
  }

  #followWaiting() {
    while (this.#followed.size < maxStreams && this.#waiting.length > 0) {
      const order = this.#waiting.shift();
      const path = `/orders/${encodeURIComponent(order.orderId)}/stream`;
      const close = follow(path, { on: { order: change => this.#onChange(order, change) } });
      this.#followed.set(order, close);
      this.#restartTurn(order);
    }
  }

  #onChange(order, { status, at }) {
    this.#restartTurn(order);
    advance(order, status, Date.parse(at));
    this.#draw();
    if (statuses[order.status].isLast) {
      this.#leave(order);
      this.#followWaiting();
    }
  }

  #restartTurn(order) {
    clearInterval(order.turnTimer);
    order.turnTimer = setInterval(() => this.#endTurn(order), turnMilliseconds);
  }

  #endTurn(order) {
    if (this.#waiting.length > 0) {
      this.#leave(order);
      this.#waiting.push(order);
      this.#followWaiting();
    }
  }

  #leave(order) {
    clearInterval(order.turnTimer);
    const close = this.#followed.get(order);
    close?.();
    this.#followed.delete(order);
    this.#waiting = this.#waiting.filter(other => other !== order);
  }

  #draw() {
    byId("orders-state").hidden = true;
    render(byId("order-list"), this.#orders.map(cardOf));
  }
}

/** Forgets an order that was deleted. Ignores other errors, because the user will see them when placing an order. */
async function readOrder(orderId) {
  try {
    return await request(`/orders/${encodeURIComponent(orderId)}`);
  } catch (problem) {
    if (problem.status === 404) {
      remember(remembered().filter(other => other !== orderId));
    }
    return null;
  }
}

/** Applies a status, unless it is out of date. `at` is the time of the change in ms, if it is known. */
function advance(order, status, at) {
  const { step, payment } = statuses[status];
  if (at !== undefined && status !== "awaitingPayment") {
    order.stepTimes[step] = at;
  }

  // A failover can undo a step. A later step then replaces it, whatever its rank.
  const isLater = at > order.changedAt;
  if (!isLater && ranks.indexOf(status) < ranks.indexOf(order.status)) {
    return;
  }

  if (status !== order.status && status !== "placed") {
    const progress = step === "mailed" ? "mailed" : payment.toLowerCase();
    announce(order.orderId, `${order.what}: ${progress}.`);
  }
  order.changedAt = at;
  order.status = status;
}

function cardOf(order) {
  const { orderId, status, what, total, by } = order;
  return h("li.order", { "data-key": orderId, "data-status": status },
    h("div.order-head", h("h3", what), h("p.price", asMoney(total))),
    h("p.code", by && `${by} · `, orderId),
    h("ol.way",
      stepOf(order, "placed", "Placed"),
      stepOf(order, "paid", statuses[status].payment),
      stepOf(order, "mailed", "Mailed")));
}

function stepOf(order, step, title) {
  const { step: lastStep, isUnpaid } = statuses[order.status];
  const stepsAhead = steps.indexOf(step) - steps.indexOf(lastStep);
  const isNext = stepsAhead === 1;
  let state = "";
  if (step === "paid" && isUnpaid) {
    state = "bad";
  } else if (stepsAhead <= 0) {
    state = "done";
  } else if (isNext && !order.isOld && !isUnpaid) {
    state = "next";
  }

  return h("li", { "data-step": step, "data-state": state, "aria-current": isNext && "step" },
    h("span", title),
    h("small", describeTime(order.stepTimes, step)));
}

function describeTime(times, step) {
  if (times.placed === undefined || times[step] === undefined) {
    return null;
  }
  if (step === "placed") {
    return asTime(times.placed);
  }

  return `after ${asDuration(Math.max(0, times[step] - times.placed))}`;
}
