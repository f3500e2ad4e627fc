import { announce } from "./announce.js";
import { placeOrder, randomHex } from "./api.js";
import { forgetRequest, rememberedRequests, rememberRequest } from "./memory.js";

const waitReasons = { 0: "No answer", 409: "Still being placed", 429: "Too many orders at the moment" };

/** Places the orders of this window, and keeps the answer to the last one for each product. */
export class Checkout {
  // By SKU.
  #states = new Map();
  #hasResumed = false;
  #customer;
  #orders;
  #onChange;

  /** onChange is called when the state of a product has changed. */
  constructor({ customer, orders, onChange }) {
    this.#customer = customer;
    this.#orders = orders;
    this.#onChange = onChange;
  }

  /** Returns whether a product is being ordered, the answer to show, and any request whose outcome is unknown. */
  stateOf(sku) {
    if (!this.#states.has(sku)) {
      this.#states.set(sku, { isOrdering: false, answer: null, unresolved: null });
    }

    return this.#states.get(sku);
  }

  /** Orders one item at the price that the page shows. */
  buy({ sku, name, price }) {
    const order = { ...this.#customer, lines: [{ sku, quantity: 1, expectedPrice: price }] };
    // If the customer tries again after the last retry, that must not become a second order either.
    this.#send(this.stateOf(sku).unresolved ?? { key: randomHex(16), sku, name, order });
  }

  /** Repeats the requests that were under way when the page was left. Their keys find the orders that were placed. */
  resume() {
    if (!this.#hasResumed) {
      this.#hasResumed = true;
      rememberedRequests().forEach(request => this.#send(request));
    }
  }

  noteRestock(sku) {
    const state = this.stateOf(sku);
    if (state.answer?.isOutOfStock) {
      state.answer = null;
    }
  }

  async #send(request) {
    const state = this.stateOf(request.sku);
    Object.assign(state, { isOrdering: true, answer: null, unresolved: null, key: request.key });
    this.#onChange();
    rememberRequest(request);
    try {
      const { orderId, total } = await placeOrder(request, (problem, seconds) => this.#wait(request, problem, seconds));
      this.#orders.add({ orderId, total, what: request.name }, reason => this.#showUnpaid(request, reason));
      this.#answer(request, { text: "Order placed. Follow it below.", kind: "good" });
    } catch (problem) {
      const kind = problem.status === 409 || problem.isTransient ? "warn" : "bad";
      state.unresolved = problem.isTransient ? request : null;
      this.#answer(request, { text: explain(problem), kind, isOutOfStock: problem.isOutOfStock });
    }

    if (state.unresolved !== request) {
      forgetRequest(request);
    }
    state.isOrdering = false;
    this.#onChange();
  }

  #wait(request, problem, seconds) {
    const reason = waitReasons[problem.status] ?? "Not safely stored yet";
    let remaining = seconds;
    const describe = () => remaining > 0 ? `${reason}: trying again in ${remaining} s.` : `${reason}: trying again.`;
    const answer = { text: describe(), kind: "warn" };
    this.#answer(request, answer);
    this.stateOf(request.sku).countdown = setInterval(() => {
      remaining--;
      answer.text = describe();
      this.#onChange();
    }, 1000);
  }

  #showUnpaid(request, reason) {
    const isLatest = this.stateOf(request.sku).key === request.key;
    if (isLatest) {
      this.#answer(request, { text: reason, kind: "bad" });
    }
  }

  #answer({ sku, name }, answer) {
    const state = this.stateOf(sku);
    clearInterval(state.countdown);
    state.answer = answer;
    announce(sku, `${name}: ${answer.text}`);
    this.#onChange();
  }
}

function explain(problem) {
  if (problem.isOutOfStock) {
    return "Somebody else was faster: sold out.";
  }
  if (problem.status === 429) {
    return "Still too many orders. Please try again later.";
  }
  if (problem.isTransient) {
    return "We cannot confirm your order yet. Please try again on this page; you will not get it twice.";
  }

  return problem.message;
}
