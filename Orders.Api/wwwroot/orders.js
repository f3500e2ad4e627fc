import { announce } from "./announce.js";
import { request } from "./api.js";
import { byId, copyOf, setText } from "./dom.js";
import { asDuration, asMoney, asTime } from "./format.js";
import { remember, remembered } from "./memory.js";
import { follow } from "./stream.js";

const most = 12;
// Browsers open at most six connections per host, and the product and system streams already use two of them.
const mostStreams = 2;
// Orders that were placed longer ago than this are not followed.
const newsMilliseconds = 10 * 60_000;
// After this time without an update, the connection is used for the next order that needs one.
const patienceMilliseconds = 10_000;

const steps = ["placed", "paid", "mailed"];

// The statuses, from earliest to latest. Each has the last completed step, and the label of the payment step.
const statuses = {
  placed: { step: 0, payment: "Paid" },
  awaitingPayment: { step: 0, payment: "Awaiting payment" },
  confirmed: { step: 1, payment: "Paid" },
  rejected: { step: 1, payment: "Declined", isUnpaid: true, isLast: true },
  cancelled: { step: 1, payment: "Cancelled", isUnpaid: true },
  refunded: { step: 1, payment: "Refunded", isUnpaid: true, isLast: true },
  mailed: { step: 2, payment: "Paid", isLast: true },
};
const ranks = Object.keys(statuses);

/** Shows the progress of the orders from this browser. */
export class Orders {
  #known = new Map();
  #waiting = [];
  #followed = new Map();

  /** Adds a new order. */
  add({ orderId, total, what, by }) {
    if (this.#known.has(orderId)) return;
    if (!by) remember([orderId, ...remembered()].slice(0, most));
    this.#advance(this.#show({ orderId, what, total, isOld: false }, `${by ? `${by} · ` : ""}${orderId}`), "placed");
  }

  /** Adds earlier orders from this browser. Reads each one by its ID, because the list of a customer's orders requires a token. */
  async restore() {
    const ids = remembered();
    const answers = await Promise.allSettled(ids.map(orderId => request(`/orders/${encodeURIComponent(orderId)}`)));
    // Removes deleted orders. Ignores other errors, because the user will see them when placing an order.
    const gone = new Set(ids.filter((_, i) => answers[i].reason?.status === 404));
    if (gone.size > 0) remember(remembered().filter(orderId => !gone.has(orderId)));
    // Adds the newest order last, because each one is inserted at the top.
    const orders = answers.flatMap(answer => answer.value ?? []).sort((a, b) => Date.parse(a.placedAt) - Date.parse(b.placedAt));
    for (const { orderId, total, status, lines, placedAt } of orders) {
      if (this.#known.has(orderId)) continue;
      const what = (lines ?? []).map(line => `${line.quantity} × ${line.sku}`).join(", ") || "An order";
      const isOld = status !== "awaitingPayment" && Date.now() - Date.parse(placedAt) > newsMilliseconds;
      this.#advance(this.#show({ orderId, what, total, isOld }, orderId), status);
    }
  }

  #show(placed, about) {
    const order = { ...copyOf("order-template"), ...placed, placedAt: null, status: "" };
    this.#known.set(order.orderId, order);
    setText(order.refs.what, order.what);
    setText(order.refs.total, asMoney(order.total));
    setText(order.refs.about, about);
    byId("orders-state").hidden = true;
    byId("order-list").prepend(order.node);
    for (const [orderId, oldest] of this.#known) {
      if (this.#known.size <= most) break;
      this.#forget(orderId, oldest);
    }
    if (!order.isOld) this.#waiting.push(order);
    this.#next();
    return order;
  }

  #forget(orderId, order) {
    this.#known.delete(orderId);
    order.node.remove();
    this.#leave(order);
    this.#waiting = this.#waiting.filter(o => o !== order);
  }

  #leave(order) {
    this.#followed.get(order)?.();
    this.#followed.delete(order);
  }

  #next() {
    while (this.#followed.size < mostStreams && this.#waiting.length > 0) this.#follow(this.#waiting.shift());
  }

  #follow(order) {
    let patience = 0;
    const rest = () => {
      clearTimeout(patience);
      patience = setTimeout(() => {
        if (this.#waiting.length === 0) return rest();
        this.#leave(order);
        this.#waiting.push(order);
        this.#next();
      }, patienceMilliseconds);
    };
    const end = () => {
      this.#leave(order);
      this.#next();
    };
    const leave = follow(`/orders/${encodeURIComponent(order.orderId)}/stream`, {
      on: {
        order: state => {
          rest();
          this.#advance(order, state.status, Date.parse(state.at));
          if (statuses[order.status].isLast) end();
        },
      },
    });
    this.#followed.set(order, () => {
      clearTimeout(patience);
      leave();
    });
    rest();
  }

  /** Shows a new status. at is the time of the change in ms, if it is known. */
  #advance(order, status, at = Number.NaN) {
    const { step, payment } = statuses[status];
    if (!Number.isNaN(at) && status !== "awaitingPayment") {
      if (step === 0) order.placedAt = at;
      setText(order.refs[`${steps[step]}-time`], step === 0 ? asTime(at)
        : order.placedAt !== null ? `after ${asDuration(Math.max(0, at - order.placedAt))}` : "");
    }
    // A failover can undo a step. A later step then replaces it, whatever its rank.
    const isLater = at > order.changedAt;
    if (status === order.status) order.changedAt = at;
    if (!isLater && ranks.indexOf(status) <= ranks.indexOf(order.status)) return;
    order.changedAt = at;
    order.status = status;
    this.#draw(order);
    if (status !== "placed") announce(order.orderId, `${order.what}: ${(step === 2 ? status : payment).toLowerCase()}.`);
  }

  #draw(order) {
    const { step, payment, isUnpaid } = statuses[order.status];
    const isWaiting = !order.isOld && !isUnpaid;
    steps.forEach((name, i) => {
      const node = order.refs[name];
      const isDone = i <= step;
      node.dataset.state = i === 1 && isUnpaid ? "bad" : isDone ? "done" : i === step + 1 && isWaiting ? "next" : "";
      if (isDone) node.removeAttribute("aria-current");
      else if (i === step + 1) node.setAttribute("aria-current", "step");
    });
    setText(order.refs["paid-name"], payment);
    order.node.dataset.status = order.status;
  }
}
