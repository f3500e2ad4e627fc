import { announce } from "./announce.js";
import { placeOrder, request } from "./api.js";
import { byId, copyOf, isEnabled, mark, setEnabled, setText } from "./dom.js";
import { asCount, asMoney } from "./format.js";
import { follow } from "./stream.js";

const pageSize = 20;
const maxStreamed = 1000;
const retryMilliseconds = 5000;

/** Shows the products with their current stock. */
export class Products {
  #bySku = new Map();
  #shown = pageSize;
  #next = null;
  #order;
  #onChange;

  /** The callback `order` is called to buy a product. onChange is called when a product or its stock has changed. */
  constructor({ order, onChange }) {
    this.#order = order;
    this.#onChange = onChange;
    byId("products-more").addEventListener("click", () => this.#showMore());
  }

  get all() {
    return [...this.#bySku.values()].map(known => known.product);
  }

  /** Loads the first page of products. Retries until this succeeds. */
  async load() {
    try {
      const page = await request(`/products?limit=${pageSize}`);
      this.#next = page.next;
      for (const product of page.products) this.#list(product);
      this.#arrange();
    } catch (problem) {
      if (this.#bySku.size === 0) {
        setText(byId("products-state"), `The products cannot be loaded: ${problem.message} Trying again.`);
      }
      setTimeout(() => this.load(), retryMilliseconds);
    }
  }

  follow(onState) {
    let streamed = new Set();
    return follow("/product-stream", {
      onState: state => {
        streamed = new Set();
        onState(state);
      },
      on: {
        product: product => {
          streamed.add(product.sku);
          this.#put(product);
          this.#arrange();
        },
        removed: product => this.#remove(product.sku),
        // A product that the new connection has not sent was withdrawn, unless it is beyond the end of a full list.
        listed: () => {
          const last = [...streamed].at(-1);
          for (const sku of this.#bySku.keys()) {
            if (!streamed.has(sku) && (streamed.size < maxStreamed || sku < last)) this.#remove(sku);
          }
        },
      },
    });
  }

  #remove(sku) {
    this.#bySku.get(sku)?.node.remove();
    this.#bySku.delete(sku);
    this.#arrange();
  }

  /** Adds a product from the list, unless the stream has already sent newer data about it. */
  #list(product) {
    if (!this.#bySku.has(product.sku)) this.#put(product);
  }

  #put(product) {
    if (typeof product?.sku !== "string") return;
    let known = this.#bySku.get(product.sku);
    if (!known) {
      known = { ...copyOf("product-template"), product: {}, busy: false };
      known.refs.buy.addEventListener("click", () => this.#buy(known));
      this.#bySku.set(product.sku, known);
    }
    const before = known.product;
    known.product = { ...before, ...product };
    this.#draw(known, before);
    this.#onChange();
  }

  #draw(known, before) {
    const { product, refs, node } = known;
    setText(refs.name, product.name);
    setText(refs.price, asMoney(product.price));
    setText(refs.sku, product.sku);
    setText(refs.reserved, product.reserved > 0 ? `(${asCount(product.onHand)} on hand, ${asCount(product.reserved)} reserved)` : "");
    const isOther = setText(refs.stock, asCount(product.available));
    if (isOther && before.available !== undefined) {
      mark(refs.stock);
      if (product.available === 0) announce(product.sku, `${product.name} is sold out.`);
    }
    node.dataset.stock = product.available > 0 ? "some" : "none";
    known.most = Math.max(known.most ?? 0, product.available);
    refs.level.style.setProperty("--level", String(known.most > 0 ? product.available / known.most : 0));
    this.#drawButton(known);
  }

  #drawButton({ product, refs, busy }) {
    setText(refs.buy, busy ? "Ordering…" : product.available > 0 ? "Buy one" : "Sold out");
    refs.buy.setAttribute("aria-label", busy ? `Ordering ${product.name}` : product.available > 0 ? `Buy one: ${product.name}`
      : `Sold out: ${product.name}`);
    setEnabled(refs.buy, !busy && product.available > 0);
  }

  /** Sorts the products by SKU, as the catalogue does. Moves only products that are in the wrong position. */
  #arrange() {
    const list = byId("product-list");
    const sorted = [...this.#bySku.values()].sort((a, b) => a.product.sku < b.product.sku ? -1 : 1);
    sorted.forEach((known, i) => {
      if (list.children[i] !== known.node) list.insertBefore(known.node, list.children[i] ?? null);
      known.node.hidden = i >= this.#shown;
    });
    byId("products-more").hidden = sorted.length <= this.#shown && this.#next === null;
    const state = byId("products-state");
    state.hidden = sorted.length > 0;
    setText(state, "There are no products yet. The dashboard has “Seed products” in the menu of inventory-api.");
    byId("products").setAttribute("aria-busy", "false");
    this.#onChange();
  }

  async #showMore() {
    this.#shown += pageSize;
    if (this.#bySku.size < this.#shown && this.#next !== null) {
      try {
        const page = await request(`/products?limit=${pageSize}&cursor=${encodeURIComponent(this.#next)}`);
        this.#next = page.next;
        for (const product of page.products) this.#list(product);
      } catch (problem) {
        this.#shown -= pageSize;
        announce("products", `More products cannot be loaded: ${problem.message}`);
      }
    }
    this.#arrange();
  }

  async #buy(known) {
    if (!isEnabled(known.refs.buy)) return;
    const { product } = known;
    known.busy = true;
    this.#drawButton(known);
    this.#answer(known, "");
    let countdown = 0;
    try {
      await this.#order(product, (problem, seconds) => {
        clearInterval(countdown);
        countdown = this.#countDown(known, problem, seconds);
      });
      this.#answer(known, "Order placed. Follow it below.", "good");
    } catch (problem) {
      this.#answer(known, explain(problem), problem.status === 409 || problem.mayPass ? "warn" : "bad");
    } finally {
      clearInterval(countdown);
      known.busy = false;
      this.#drawButton(known);
    }
  }

  #countDown(known, problem, seconds) {
    const why = problem.status === 429 ? "Too many orders at the moment" : problem.status === 0 ? "No answer" : "Not safely stored yet";
    let left = seconds;
    const show = () => this.#answer(
      known, left > 0 ? `${why}: trying again in ${left} s.` : `${why}: trying again.`, "warn", left === seconds);
    show();
    return setInterval(() => {
      left = Math.max(0, left - 1);
      show();
    }, 1000);
  }

  #answer(known, text, kind = "", isSaid = true) {
    setText(known.refs.answer, text);
    known.refs.answer.dataset.kind = kind;
    if (text && isSaid) announce(known.product.sku, `${known.product.name}: ${text}`);
  }
}

function explain(problem) {
  if (problem.isOutOfStock) return "Somebody else was faster: sold out.";
  if (problem.status === 429) return "Still too many orders. Please try again later.";
  if (problem.mayPass) return "We cannot confirm your order yet. Please try again on this page; you will not get it twice.";
  return problem.message;
}

/** Orders one item of a product at the price that the page shows. */
export const orderOne = (product, customer, onWait) => placeOrder(
  { userId: customer.userId, email: customer.email, lines: [{ sku: product.sku, quantity: 1, expectedPrice: product.price }] }, onWait);
