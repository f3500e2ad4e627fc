import { request } from "./api.js";
import { byId, element, isEnabled, setEnabled, setText } from "./dom.js";
import { asCount, asDuration } from "./format.js";

// The maximum number of successful orders to show.
const mostShown = 6;

/** Simulates a flash sale: many buyers want the last items of one product at the same time. */
export class Sale {
  #products;
  #orders;
  #options = "";
  #runs = false;

  constructor(products, orders) {
    this.#products = products;
    this.#orders = orders;
    byId("sale").addEventListener("submit", event => {
      event.preventDefault();
      if (isEnabled(byId("sale-start"))) void this.#run();
    });
    byId("count").addEventListener("click", () => {
      if (isEnabled(byId("count"))) void this.#count();
    });
  }

  /** Updates the list of products. Does nothing if the products are unchanged, because the user may have opened the list. */
  update() {
    const select = byId("sale-product");
    const products = this.#products.all.filter(p => p.name !== undefined).sort((a, b) => a.sku < b.sku ? -1 : 1);
    const options = JSON.stringify(products.map(p => [p.sku, p.name]));
    if (options !== this.#options) {
      this.#options = options;
      const chosen = select.value;
      select.replaceChildren(...products.map(p => element("option", p.name, { value: p.sku })));
      // Selects the product with the lowest stock, unless the user has chosen another one.
      const scarce = products.filter(p => p.available > 0).sort((a, b) => a.available - b.available)[0];
      select.value = products.some(p => p.sku === chosen) && select.dataset.touched ? chosen : scarce?.sku ?? products[0]?.sku ?? "";
      select.onchange = () => select.dataset.touched = "yes";
    }
    setEnabled(byId("sale-start"), products.length > 0 && !this.#runs);
  }

  /** Holds the selected product's lock for a few seconds, so that orders for the product have to wait. */
  async #count() {
    const product = this.#products.all.find(p => p.sku === byId("sale-product").value);
    if (!product) return;
    const result = byId("count-result");
    setEnabled(byId("count"), false);
    setText(result, `Somebody counts ${product.name} for 5 seconds. Orders for it wait until then.`);
    try {
      const { onHand } = await request(`/products/${encodeURIComponent(product.sku)}/stocktake`, { method: "POST" });
      setText(result, `${product.name}: ${asCount(onHand)} counted.`);
    } catch (problem) {
      setText(result, `${product.name} was not counted: ${problem.message}`);
    }
    setEnabled(byId("count"), true);
  }

  async #run() {
    const product = this.#products.all.find(p => p.sku === byId("sale-product").value);
    const count = Number.parseInt(byId("sale-buyers").value, 10);
    if (!product || !(count >= 2 && count <= 200)) return;
    this.#runs = true;
    setEnabled(byId("sale-start"), false);
    const result = byId("sale-result");
    const cells = Array.from({ length: count }, (_, i) => buyer(i + 1));
    byId("sale-buyers-list").replaceChildren(...cells.map(cell => cell.node));
    const stock = product.available > 0 ? `${asCount(product.available)} in stock` : "it was sold out, so 3 new items arrive first";
    setText(result, `${count} buyers queue for ${product.name} during a stocktake of 5 seconds; ${stock}.`);
    cells.forEach(cell => cell.show("waits", "waits for the lock"));
    const began = performance.now();
    const purchases = await request(`/products/${encodeURIComponent(product.sku)}/flash-sale?buyers=${count}`, { method: "POST" })
      .catch(problem => cells.map(() => ({ refusal: problem.message })));
    const tally = { got: 0, late: 0, failed: 0 };
    let reason = "";
    purchases.forEach(({ orderId, total, refusal, isOutOfStock }, i) => {
      const cell = cells[i];
      if (orderId) {
        cell.show("got", "got one");
        if (tally.got < mostShown) this.#orders.add({ orderId, total, what: product.name, by: `Buyer ${cell.number}` });
        tally.got++;
      } else if (isOutOfStock) {
        cell.show("late", "came too late");
        tally.late++;
      } else {
        cell.show("failed", refusal);
        reason = refusal;
        tally.failed++;
      }
    });
    const failed = tally.failed > 0 ? ` ${tally.failed} had an error: ${reason}` : "";
    setText(result, `${tally.got} of ${count} buyers got ${product.name}, ${tally.late} came too late.${failed} `
      + `It took ${asDuration(performance.now() - began)}.`);
    this.#runs = false;
    this.update();
  }
}

function buyer(number) {
  const node = element("li");
  const shown = element("span", String(number), { "aria-hidden": "true" });
  const said = element("span", `Buyer ${number} is under way`, { class: "visually-hidden" });
  node.append(shown, said);
  return {
    node,
    number,
    show(outcome, words) {
      node.dataset.outcome = outcome;
      node.title = `Buyer ${number} ${words}`;
      setText(shown, outcome === "got" ? "✓" : outcome === "late" ? "–" : outcome === "waits" ? "…" : "!");
      setText(said, `Buyer ${number} ${words}`);
    },
  };
}
