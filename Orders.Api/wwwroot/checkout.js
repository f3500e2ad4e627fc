import { announce } from "./announce.js";
import { placeOrder, randomHex } from "./api.js";
import { needsClick, rememberAnswer, rememberedAnswer, rememberedRequests, rememberRequest } from "./memory.js";

const waitReasons = { 0: "No answer", 409: "Still being placed", 429: "Too many orders at the moment" };
const unconfirmedText = "We cannot confirm your order yet. Please try again; you will not get it twice.";
// An answer can arrive in the middle of a double click, so a button ignores clicks for this time after each answer.
const restMilliseconds = 1000;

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
    addEventListener("storage", () => {
      this.#adoptAnswers();
      this.#offerRetries();
    });
  }

  /**
   * Returns the state of a product: its last request, whether that is being sent or is unconfirmed, whether the button
   * ignores clicks, and the answer to show.
   */
  stateOf(sku) {
    if (!this.#states.has(sku)) {
      this.#states.set(sku, { request: null, isOrdering: false, isUnconfirmed: false, isResting: false, answer: null });
    }

    return this.#states.get(sku);
  }

  /** Returns the last request for each product that has one. */
  get requests() {
    return [...this.#states.values()].map(state => state.request).filter(Boolean);
  }

  /** Orders one item at the price that the page shows. If the last order is unconfirmed, repeats that one instead. */
  buy({ sku, name, price }) {
    const state = this.stateOf(sku);
    if (state.isOrdering) {
      return;
    }
    // The rest begins again, so that a key that is held down buys only once.
    if (state.isResting) {
      this.#rest(state);
      return;
    }
    if (state.isUnconfirmed) {
      this.#send(state.request);
      return;
    }

    const order = { ...this.#customer, lines: [{ sku, quantity: 1, expectedPrice: price }] };
    this.#send({ key: randomHex(16), sku, name, order });
  }

  /** Repeats the requests that were under way when the page was left. Their keys find the orders that were placed. */
  resume() {
    if (this.#hasResumed) {
      return;
    }

    this.#hasResumed = true;
    const underWay = rememberedRequests().filter(request => !needsClick(request));
    underWay.forEach(request => this.#send(request));
    this.#offerRetries();
  }

  noteRestock(sku) {
    const state = this.stateOf(sku);
    if (state.answer?.isOutOfStock) {
      state.answer = null;
    }
  }

  /** Removes an outdated price from the answer to a refused order. */
  notePrice(sku, price) {
    const state = this.stateOf(sku);
    if (state.answer?.price !== undefined && state.answer.price !== price) {
      state.answer = { text: "Nothing was ordered, because the price has changed.", kind: "warn" };
    }
  }

  /** Shows the answers that other windows have got for the unconfirmed orders of this one. */
  #adoptAnswers() {
    for (const state of this.#states.values()) {
      const answer = state.isUnconfirmed && rememberedAnswer(state.request);
      if (answer) {
        state.isUnconfirmed = false;
        // A click that was meant for "Try again" must not buy a second item.
        this.#rest(state);
        this.#answer(state.request, answer);
      }
    }
  }

  /** Shows the unconfirmed orders of earlier visits and of other windows, so that no click replaces their keys. */
  #offerRetries() {
    for (const request of rememberedRequests().filter(needsClick)) {
      const state = this.stateOf(request.sku);
      if (!state.isOrdering && !state.isUnconfirmed) {
        Object.assign(state, { request, isUnconfirmed: true });
        this.#answer(request, { text: unconfirmedText, kind: "warn" });
      }
    }
  }

  async #send(request) {
    const state = this.stateOf(request.sku);
    Object.assign(state, { request, isOrdering: true, isUnconfirmed: false, answer: null });
    rememberRequest(request, { isUnderWay: true });
    this.#onChange();
    try {
      const { orderId, total } = await placeOrder(request, (problem, seconds) => this.#wait(request, problem, seconds));
      this.#orders.add({ orderId, total, what: request.name }, reason => this.#showUnpaid(request, reason));
      this.#settle(request, { text: "Order placed. Follow it below.", kind: "good" });
    } catch (problem) {
      this.#showProblem(request, problem);
    }

    state.isOrdering = false;
    this.#rest(state);
    this.#onChange();
  }

  #showProblem(request, problem) {
    if (problem.isRefusal) {
      this.#settle(request, explainRefusal(problem, request.sku));
      return;
    }

    rememberRequest(request, { isUnderWay: false });
    Object.assign(this.stateOf(request.sku), { request, isUnconfirmed: true });
    this.#answer(request, { text: explainUnconfirmed(problem), kind: "warn" });
  }

  #settle(request, answer) {
    rememberAnswer(request, answer);
    this.#answer(request, answer);
  }

  #rest(state) {
    state.isResting = true;
    clearTimeout(state.restTimer);
    state.restTimer = setTimeout(() => {
      state.isResting = false;
      // Another window may have left a second order for this product unconfirmed.
      this.#offerRetries();
      this.#onChange();
    }, restMilliseconds);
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
    const isLatest = this.stateOf(request.sku).request.key === request.key;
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

function explainRefusal({ isOutOfStock, prices, status, message }, sku) {
  if (isOutOfStock) {
    return { text: "Somebody else was faster: sold out.", kind: "warn", isOutOfStock };
  }
  if (prices) {
    return { text: `Nothing was ordered. ${message}`, kind: "warn", price: prices[sku] };
  }

  return { text: message, kind: status === 409 ? "warn" : "bad" };
}

function explainUnconfirmed(problem) {
  if (problem.status === 429) {
    return `Still too many orders. ${unconfirmedText}`;
  }
  if (problem.activeRegion) {
    return `Region ${problem.activeRegion} is active now. ${unconfirmedText}`;
  }

  return unconfirmedText;
}
