import { announce } from "./announce.js";
import { poll } from "./api.js";
import { byId, h, render } from "./dom.js";
import { asDuration, asMoney, asTime } from "./format.js";
import { forgetOrder, maxOrders, rememberedOrders, rememberOrder } from "./memory.js";

export const maxSimulatedOrders = 6;

// The pause between two questions about the orders doubles while nothing changes.
const minPauseMilliseconds = 100;
const maxPauseMilliseconds = 2000;

// Each status has the label and the state of the payment step.
const payments = {
  placed: { title: "Paid", state: "next" },
  awaitingPayment: { title: "Awaiting payment", state: "next" },
  confirmed: { title: "Paid", state: "done" },
  rejected: { title: "Declined", state: "bad" },
  cancelled: { title: "Cancelled", state: "bad" },
  refunded: { title: "Refunded", state: "bad" },
};

/**
 * Shows the progress of the orders from this browser. It polls, because all windows share six connections, and the
 * products need the only stream of this window.
 */
export class Orders {
  // The visitor's, and then the simulated buyers', both newest first. Each has the order as it is stored, whether the
  // service may know more, and a listener.
  #cards = [];
  #isOpen = false;
  #isPolling = false;
  #timer = null;
  #pause = minPauseMilliseconds;

  constructor() {
    addEventListener("storage", () => this.#showOrdersOfOtherWindows());
  }

  /** Adds a new order. `by` names a simulated buyer. onUnpaid gets the reason if the order ends without a payment. */
  add({ orderId, total, what, by }, onUnpaid) {
    const card = this.#show({ orderId, total, what, by, status: "placed" });
    card.onUnpaid = onUnpaid;
    remember(card.order);
    this.#pollSoon();
  }

  /** Shows the orders of all windows, and follows them until close is called. */
  open() {
    for (const order of rememberedOrders().toReversed()) {
      this.#show(order);
    }

    this.#isOpen = true;
    this.#pollSoon();
  }

  close() {
    this.#isOpen = false;
    clearTimeout(this.#timer);
  }

  #showOrdersOfOtherWindows() {
    if (this.#isOpen && rememberedOrders().some(order => !this.#find(order))) {
      this.open();
    }
  }

  #find({ orderId }) {
    return this.#cards.find(card => card.order.orderId === orderId);
  }

  #show(order) {
    const known = this.#find(order);
    if (known) {
      return known;
    }

    const card = { order, isFollowed: true };
    const all = [card, ...this.#cards];
    const own = all.filter(other => !other.order.by).slice(0, maxOrders);
    const simulated = all.filter(other => other.order.by).slice(0, maxSimulatedOrders);
    this.#cards = [...own, ...simulated];
    this.#draw();
    return card;
  }

  #pollSoon() {
    this.#pause = minPauseMilliseconds;
    this.#schedule();
  }

  #schedule() {
    clearTimeout(this.#timer);
    if (this.#isOpen && !this.#isPolling && this.#cards.some(card => card.isFollowed)) {
      this.#timer = setTimeout(() => this.#pollAll(), this.#pause);
    }
  }

  /** Sends one request at a time, so that the other connections stay free for new orders. */
  async #pollAll() {
    this.#isPolling = true;
    this.#pause = Math.min(2 * this.#pause, maxPauseMilliseconds);
    for (const card of this.#cards.filter(({ isFollowed }) => isFollowed)) {
      if (this.#isOpen) {
        await this.#poll(card);
      }
    }

    this.#isPolling = false;
    this.#schedule();
  }

  async #poll(card) {
    const { orderId } = card.order;
    try {
      this.#update(card, await poll(`/orders/${orderId}/progress`));
    } catch (problem) {
      // After any other error, the next round asks again.
      if (problem.status === 404) {
        forgetOrder(orderId);
        this.#cards = this.#cards.filter(other => other !== card);
      }
    }

    this.#draw();
  }

  #update(card, { lines, isOver, ...progress }) {
    const before = card.order;
    const what = before.what ?? lines.map(line => `${line.quantity} × ${line.sku}`).join(", ");
    // The service forgets the time of an email after a day.
    const earlierMail = progress.status === before.status ? before.mailedAt : null;
    const order = { ...before, ...progress, what, mailedAt: progress.mailedAt ?? earlierMail };
    card.order = order;
    card.isFollowed = !isOver;
    remember(order);
    if (stageOf(order) === stageOf(before)) {
      return;
    }

    this.#pause = minPauseMilliseconds;
    const news = order.mailedAt ? "mailed" : payments[order.status].title.toLowerCase();
    if (order.status !== "placed") {
      announce(order.orderId, `${what}: ${news}.`);
    }
    if (order.reason) {
      card.onUnpaid?.(order.reason);
    }
  }

  #draw() {
    byId("orders-state").hidden = this.#cards.length > 0;
    render(byId("order-list"), this.#cards.map(cardOf));
  }
}

function remember(order) {
  if (!order.by) {
    rememberOrder(order);
  }
}

function stageOf({ status, mailedAt }) {
  return status === "confirmed" && mailedAt ? "mailed" : status;
}

function cardOf({ order, isFollowed }) {
  const { orderId, status, what, total, by, reason, placedAt, changedAt, mailedAt } = order;
  const payment = payments[status] ?? payments.placed;
  const isSettled = payment.state !== "next";
  const nextMail = status === "confirmed" && isFollowed ? "next" : "";
  const after = at => at && `after ${asDuration(Math.max(0, Date.parse(at) - Date.parse(placedAt)))}`;
  return h("li.order", { "data-key": orderId, "data-status": stageOf(order) },
    h("div.order-head", h("h3", what ?? "An order"), h("p.price", total != null && asMoney(total))),
    h("p.code", by && `${by} · `, orderId),
    h("ol.way",
      stepOf("placed", "Placed", "done", placedAt && asTime(placedAt)),
      stepOf("paid", payment.title, payment.state, isSettled && after(changedAt)),
      stepOf("mailed", "Mailed", mailedAt ? "done" : nextMail, after(mailedAt))),
    reason && h("p.answer", { "data-kind": "bad" }, reason));
}

function stepOf(step, title, state, time) {
  return h("li", { "data-step": step, "data-state": state, "aria-current": state === "next" && "step" },
    h("span", title),
    h("small", time));
}
