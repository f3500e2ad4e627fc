import { request } from "./api.js";
import { byId, h, render } from "./dom.js";
import { asCount, asDuration } from "./format.js";
import { rememberedSale, rememberSale } from "./memory.js";
import { maxSimulatedOrders } from "./orders.js";

// The service waits up to 45 seconds for a failover, and then answers with what it knows.
const saleMilliseconds = 60_000;
const outcomes = {
  waits: { name: "waits", symbol: "…", text: "waits for the lock" },
  got: { name: "got", symbol: "✓", text: "got one" },
  unpaid: { name: "waits", symbol: "…", text: "waits for the payment" },
  declined: { name: "declined", symbol: "×", text: "could not pay" },
  late: { name: "late", symbol: "–", text: "came too late" },
  failed: { name: "failed", symbol: "!" },
  unknown: { name: "unknown", symbol: "?", text: "may have got one" },
};

/** Simulates a flash sale: many buyers want the last items of one product at the same time. */
export class Sale {
  #orders;
  #products = [];
  #chosen = rememberedSale();
  #isRunning = false;
  #isCounting = false;

  constructor(orders) {
    this.#orders = orders;
    byId("sale").addEventListener("submit", event => {
      event.preventDefault();
      this.#run();
    });
    byId("sale-product").addEventListener("change", () => this.#keepChoice());
    byId("count").addEventListener("click", () => this.#count());
  }

  get #selected() {
    const sku = byId("sale-product").value;
    return this.#products.find(product => product.sku === sku);
  }

  update(products) {
    const hasListChanged = products.length !== this.#products.length;
    this.#products = products;
    const select = byId("sale-product");
    render(select, products.map(({ sku, name }) => h("option", { "data-key": sku, value: sku }, name)));

    // A product that is sold out gets new items for a sale, so it is a choice too.
    const scarcest = products.toSorted((a, b) => a.available - b.available)[0];
    const preferred = products.find(product => product.sku === this.#chosen) ?? scarcest;
    if (preferred && hasListChanged) {
      select.value = preferred.sku;
    }
    this.#drawButtons();
  }

  #keepChoice() {
    this.#chosen = byId("sale-product").value;
    rememberSale(this.#chosen);
  }

  /** Uses aria-disabled, because the attribute disabled would remove the focus from a button. */
  #drawButtons() {
    byId("sale-start").ariaDisabled = String(this.#isRunning || this.#products.length === 0);
    byId("count").ariaDisabled = String(this.#isCounting || this.#products.length === 0);
  }

  /** Holds the selected product's lock for a few seconds, so that orders for the product have to wait. */
  async #count() {
    const product = this.#selected;
    if (!product || this.#isCounting) {
      return;
    }

    this.#isCounting = true;
    this.#drawButtons();
    const result = byId("count-result");
    render(result, `Somebody counts ${product.name} for 5 seconds. Orders for it wait until then.`);
    try {
      const { onHand } = await request(`/products/${encodeURIComponent(product.sku)}/stocktake`, { method: "POST" });
      render(result, `${product.name}: ${asCount(onHand)} counted.`);
    } catch (problem) {
      const outcome = problem.isRefusal ? "was not counted" : "may not have been counted";
      render(result, `${product.name} ${outcome}: ${problem.message}`);
    }

    this.#isCounting = false;
    this.#drawButtons();
  }

  async #run() {
    if (!this.#selected || this.#isRunning) {
      return;
    }

    this.#isRunning = true;
    this.#keepChoice();
    this.#drawButtons();
    const { sku, name, available } = this.#selected;
    const count = byId("sale-buyers").valueAsNumber;
    const stock = available > 0 ? `${asCount(available)} in stock` : "it was sold out, so 3 new items arrive first";
    render(byId("sale-result"), `${count} buyers queue for ${name} during a stocktake of 5 seconds; ${stock}.`);
    render(byId("sale-buyers-list"), Array(count).fill(outcomes.waits).map(buyerOf));

    const path = `/products/${encodeURIComponent(sku)}/flash-sale?buyers=${count}`;
    const began = performance.now();
    try {
      const purchases = await request(path, { method: "POST", signal: AbortSignal.timeout(saleMilliseconds) });
      render(byId("sale-result"), `${summarize(purchases, name)} It took ${asDuration(performance.now() - began)}.`);
      render(byId("sale-buyers-list"), purchases.map(outcomeOf).map(buyerOf));
      this.#showOrders(purchases, name);
    } catch (problem) {
      showProblem(problem, name, count);
    }

    this.#isRunning = false;
    this.#drawButtons();
  }

  #showOrders(purchases, productName) {
    const orders = purchases
      .map(({ orderId, total }, index) => ({ orderId, total, what: productName, by: `Buyer ${index + 1}` }))
      .filter(order => order.orderId);
    for (const order of orders.slice(0, maxSimulatedOrders)) {
      this.#orders.add(order);
    }
  }
}

function showProblem(problem, productName, buyers) {
  if (problem.isRefusal) {
    render(byId("sale-result"), `The sale did not start: ${problem.message}`);
    render(byId("sale-buyers-list"));
    return;
  }

  const advice = `Some buyers may have got ${productName}: watch its stock.`;
  render(byId("sale-result"), `The sale has no result. ${problem.message} ${advice}`);
  render(byId("sale-buyers-list"), Array(buyers).fill(outcomes.unknown).map(buyerOf));
}

function outcomeOf({ orderId, status, isOutOfStock, isUnknown, refusal }) {
  if (isUnknown) {
    return outcomes.unknown;
  }
  if (status === "confirmed") {
    return outcomes.got;
  }
  if (orderId) {
    return ["rejected", "cancelled", "refunded"].includes(status) ? outcomes.declined : outcomes.unpaid;
  }

  return isOutOfStock ? outcomes.late : { ...outcomes.failed, text: refusal };
}

function summarize(purchases, productName) {
  const byName = Object.groupBy(purchases.map(outcomeOf), outcome => outcome.name);
  const { got = [], late = [], declined = [], waits = [], failed = [], unknown = [] } = byName;
  const sentences = [
    `${got.length} of ${purchases.length} buyers got ${productName}, ${late.length} came too late.`,
    declined.length > 0 && `${declined.length} could not pay.`,
    waits.length > 0 && `${waits.length} had not paid yet.`,
    unknown.length > 0 && `${unknown.length} had no answer, and may have got one.`,
    failed.length > 0 && `${failed.length} had an error: ${failed.at(-1).text}`,
  ];
  return sentences.filter(Boolean).join(" ");
}

function buyerOf(outcome, index) {
  const title = `Buyer ${index + 1} ${outcome.text}`;
  return h("li", { "data-outcome": outcome.name, title },
    h("span", { "aria-hidden": "true" }, outcome.symbol),
    h("span.visually-hidden", title));
}
