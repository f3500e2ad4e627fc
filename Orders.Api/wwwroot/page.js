import { randomHex } from "./api.js";
import { byId, setText } from "./dom.js";
import { Orders } from "./orders.js";
import { orderOne, Products } from "./products.js";
import { Sale } from "./sale.js";
import { System } from "./system.js";

// Reports a lost connection only after this time, because most reconnections are faster.
const lostMilliseconds = 1500;
// After this time, a hidden page closes its connections, because all of a browser's tabs share six connections per host.
const hiddenMilliseconds = 30_000;

const customer = (() => {
  const name = "shop-customer";
  let userId;
  try {
    userId = localStorage.getItem(name) ?? "";
    if (!/^guest-[0-9a-f]{8}$/.test(userId)) localStorage.setItem(name, userId = `guest-${randomHex(4)}`);
  } catch {
    userId = `guest-${randomHex(4)}`;
  }
  return { userId, email: `${userId}@example.org` };
})();

const orders = new Orders();
let sale = null;
const products = new Products({
  order: async (product, onWait) => {
    const { orderId, total } = await orderOne(product, customer, onWait);
    orders.add({ orderId, total, what: product.name });
  },
  onChange: () => sale?.update(),
});
sale = new Sale(products, orders);

const states = {};
let isRedisReached = true;
// The state of this region while another one is active; otherwise, null.
let standby = null;
let lost = 0;
let leaveSystem = null;
let leaveProducts = null;

function show() {
  const hasProducts = states.products === "live" || standby !== null;
  const isLive = hasProducts && (states.system === "live" || states.system === "closed");
  const isLost = states.products === "lost" || states.system === "lost";
  if (isLost) {
    lost ||= setTimeout(() => draw("lost"), lostMilliseconds);
  } else {
    clearTimeout(lost);
    lost = 0;
    if (isLive) draw("live");
  }
}

function draw(state) {
  const pill = byId("connection");
  pill.dataset.state = state;
  setText(pill, state === "live" ? "Live" : "Connection lost, trying again");
  document.querySelector("main").classList.toggle("stale", state === "lost");
  document.querySelector("main").hidden = standby !== null;
  const notice = byId("notice");
  const text = noticeFor(state);
  notice.hidden = text === "";
  notice.dataset.kind = standby !== null && state === "live" ? "info" : "";
  setText(notice, text);
}

function noticeFor(state) {
  if (state === "lost") return "The connection is lost and is tried again. What is below may be old.";
  if (standby !== null) {
    return `Region ${standby.region} is the standby, and keeps a copy of the data. `
      + `Region ${standby.activeRegion} is active: open its page to place orders.`;
  }
  return isRedisReached ? "" : "Redis does not answer; a failover may be under way. Orders wait for the next primary.";
}

const system = new System({
  onSnapshot: snapshot => {
    isRedisReached = snapshot.isRedisReached;
    standby = snapshot.region?.isStandby ? snapshot.region : null;
    if (standby === null) openShop();
    else closeShop();
    show();
  },
});

/** Loads the products and the orders. This waits for the state of the system, because a standby region cannot serve them. */
function openShop() {
  if (leaveProducts !== null) return;
  void products.load();
  void orders.restore();
  leaveProducts = products.follow(state => {
    states.products = state;
    show();
  });
}

function closeShop() {
  leaveProducts?.();
  leaveProducts = null;
  states.products = undefined;
}

function connect() {
  leaveSystem ??= system.follow(state => {
    states.system = state;
    if (state !== "live" && standby === null) openShop();
    show();
  });
}

let hiding = 0;
document.addEventListener("visibilitychange", () => {
  clearTimeout(hiding);
  if (document.hidden) {
    hiding = setTimeout(() => {
      leaveSystem?.();
      leaveSystem = null;
      closeShop();
    }, hiddenMilliseconds);
  } else {
    connect();
  }
});

setText(byId("customer"), `You are ${customer.userId}.`);
connect();
