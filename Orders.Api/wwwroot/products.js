import { announce } from "./announce.js";
import { request } from "./api.js";
import { Checkout } from "./checkout.js";
import { byId, h, render } from "./dom.js";
import { asCount, asMoney } from "./format.js";
import { follow } from "./stream.js";

const pageSize = 20;
const maxStreamed = 1000;
const retryMilliseconds = 5000;

/** Shows the products with their current stock. */
export class Products {
  // By SKU.
  #products = new Map();
  #shown = pageSize;
  #next = null;
  #isDrawPending = false;
  #isDrawn = false;
  #checkout;
  #onChange;

  /** onChange is called with all products when one of them has changed. */
  constructor({ customer, orders, onChange }) {
    this.#checkout = new Checkout({ customer, orders, onChange: () => this.#drawAnswers() });
    this.#onChange = onChange;
    byId("products-more").addEventListener("click", () => this.#showMore());
  }

  /** Loads the products, and follows their stock until the returned function is called. */
  open(onState) {
    const visit = new AbortController();
    this.#load(visit.signal);
    this.#checkout.resume();
    const close = this.#follow(onState);
    return () => {
      visit.abort();
      close();
    };
  }

  /** Loads the first page of products. Retries until this succeeds. */
  async #load(signal) {
    if (signal.aborted) {
      return;
    }

    try {
      await this.#readPage(`/products?limit=${pageSize}`);
      this.#draw();
    } catch (problem) {
      if (this.#products.size === 0) {
        render(byId("products-state"), `The products cannot be loaded: ${problem.message} Trying again.`);
      }
      const requestedPause = 1000 * (problem.retryAfter ?? 0);
      setTimeout(() => this.#load(signal), Math.max(retryMilliseconds, requestedPause));
    }
  }

  #follow(onState) {
    const streamed = new Set();
    return follow("/product-stream", {
      onState: state => {
        streamed.clear();
        onState(state);
      },
      on: {
        product: product => {
          streamed.add(product.sku);
          this.#put(product);
          this.#drawSoon();
        },
        removed: product => this.#remove(product.sku),
        listed: () => this.#removeWithdrawn(streamed),
      },
    });
  }

  /** A product that the new connection has not sent was withdrawn, unless it is beyond the end of a full list. */
  #removeWithdrawn(streamed) {
    const last = [...streamed].at(-1);
    for (const sku of this.#products.keys()) {
      const isWithinList = streamed.size < maxStreamed || sku < last;
      if (isWithinList && !streamed.has(sku)) {
        this.#remove(sku);
      }
    }
  }

  #remove(sku) {
    this.#products.delete(sku);
    this.#drawSoon();
  }

  async #readPage(path) {
    const page = await request(path);
    this.#next = page.next;
    for (const product of page.products) {
      // The stream may already have sent newer data.
      if (!this.#products.has(product.sku)) {
        this.#put(product);
      }
    }
  }

  #put(latest) {
    const product = this.#products.get(latest.sku) ?? { ...latest, maxAvailable: 1 };
    if (latest.available > product.available) {
      this.#checkout.noteRestock(product.sku);
    }
    if (latest.price !== product.price) {
      this.#checkout.notePrice(product.sku, latest.price);
    }
    if (latest.available !== product.available) {
      product.hasChanged = true;
      if (latest.available === 0) {
        announce(product.sku, `${product.name} is sold out.`);
      }
    }

    Object.assign(product, latest);
    product.maxAvailable = Math.max(product.maxAvailable, product.available);
    this.#products.set(product.sku, product);
  }

  async #showMore() {
    this.#shown += pageSize;
    try {
      // The stream may already have sent the products of the next pages.
      while (this.#products.size < this.#shown && this.#next !== null) {
        await this.#readPage(`/products?limit=${pageSize}&cursor=${encodeURIComponent(this.#next)}`);
      }
    } catch (problem) {
      this.#shown -= pageSize;
      announce("products", `More products cannot be loaded: ${problem.message}`);
    }
    this.#draw();
  }

  /** Draws once for many changes, because a new connection sends up to a thousand products. */
  #drawSoon() {
    if (!this.#isDrawPending) {
      this.#isDrawPending = true;
      requestAnimationFrame(() => this.#draw());
    }
  }

  #drawAnswers() {
    if (this.#isDrawn) {
      this.#draw();
    }
  }

  #draw() {
    this.#isDrawPending = false;
    this.#isDrawn = true;
    const all = [...this.#products.values()].sort((a, b) => a.sku < b.sku ? -1 : 1);
    const shown = all.slice(0, this.#shown);
    const unlisted = this.#checkout.requests.filter(({ sku }) => !shown.some(product => product.sku === sku));
    render(byId("product-list"),
      shown.map(product => cardOf(product, this.#checkout)),
      unlisted.map(ordered => unlistedCardOf(ordered, this.#checkout)));
    byId("products-more").hidden = all.length <= this.#shown && this.#next === null;
    byId("products").ariaBusy = "false";

    const state = byId("products-state");
    state.hidden = all.length > 0;
    render(state, "There are no products yet. The dashboard has “Seed products” in the menu of inventory-api.");
    this.#onChange(all);
  }
}

function cardOf(product, checkout) {
  const { sku, name, price, available, onHand, reserved } = product;
  const state = checkout.stateOf(sku);
  // A new key replaces the element, which restarts its animation.
  const stock = h("strong", { "data-key": available, class: product.hasChanged && "changed" }, asCount(available));
  const reservations = reserved > 0 && `(${asCount(onHand)} on hand, ${asCount(reserved)} reserved)`;
  const percent = 100 * Math.max(0, available) / product.maxAvailable;
  return h("li.product", { "data-key": sku, "data-stock": available > 0 ? "some" : "none" },
    h("div.product-head", h("h3", name), h("p.price", asMoney(price))),
    h("p.code", sku),
    h("p.stock", stock, " ", h("span", "in stock"), " ", h("span", reservations)),
    h("svg.level", { "aria-hidden": "true" }, h("rect", { width: `${percent}%`, height: "100%" })),
    buttonOf(product, state, () => checkout.buy(product)),
    answerOf(state));
}

/** Shows the outcome of an order whose product was withdrawn or is on a later page, and lets the customer try again. */
function unlistedCardOf(ordered, checkout) {
  const state = checkout.stateOf(ordered.sku);
  const isOpen = state.isOrdering || state.isUnconfirmed;
  return h("li.product", { "data-key": ordered.sku },
    h("h3", ordered.name),
    h("p.code", ordered.sku),
    isOpen && buttonOf(ordered, state, () => checkout.buy(ordered)),
    answerOf(state));
}

function answerOf({ answer }) {
  return h("p.answer", { "data-kind": answer?.kind }, answer?.text);
}

/** Uses aria-disabled, because the attribute disabled would remove the focus from the button. */
function buttonOf({ name, available }, { isOrdering, isUnconfirmed, isResting }, buy) {
  if (isOrdering) {
    return h("button", { "aria-label": `Ordering ${name}`, "aria-disabled": "true" }, "Ordering…");
  }
  // An unconfirmed order may itself have taken the last item.
  if (available <= 0 && !isUnconfirmed) {
    return h("button", { "aria-label": `Sold out: ${name}`, "aria-disabled": "true" }, "Sold out");
  }

  const label = isUnconfirmed ? "Try again" : "Buy one";
  return h("button", { "aria-label": `${label}: ${name}`, "aria-disabled": isResting && "true", onclick: buy }, label);
}
