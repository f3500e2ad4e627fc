import { byId, render } from "./dom.js";
import { currentCustomer } from "./memory.js";
import { Orders } from "./orders.js";
import { Products } from "./products.js";
import { Sale } from "./sale.js";
import { System } from "./system.js";

// Reports a lost connection only after this time, because most reconnections are faster.
const lostMilliseconds = 1500;
// After this time, a hidden page closes its connections, because all tabs share six connections per host.
const hiddenMilliseconds = 30_000;

const customer = currentCustomer();
const orders = new Orders();
const sale = new Sale(orders);
const products = new Products({ customer, orders, onChange: all => sale.update(all) });
const system = new System({ onSnapshot });

const states = {};
let isRedisReached = true;
// The state of this region while another one is active; otherwise, null.
let standby = null;
let lostTimer = null;
let hiddenTimer = null;
let leaveSystem = null;
let leaveProducts = null;

function show() {
  if (states.products === "lost" || states.system === "lost") {
    lostTimer ??= setTimeout(() => draw("lost"), lostMilliseconds);
    return;
  }

  clearTimeout(lostTimer);
  lostTimer = null;
  const hasProducts = states.products === "live" || standby !== null;
  const hasSystem = states.system === "live" || states.system === "closed";
  if (hasProducts && hasSystem) {
    draw("live");
  }
}

function draw(state) {
  const pill = byId("connection");
  pill.dataset.state = state;
  render(pill, state === "live" ? "Live" : "Connection lost, trying again");

  const main = document.querySelector("main");
  main.classList.toggle("stale", state === "lost");
  main.hidden = standby !== null;

  const notice = byId("notice");
  const text = noticeFor(state);
  notice.hidden = text === "";
  notice.dataset.kind = standby !== null && state === "live" ? "info" : "";
  render(notice, text);
}

function noticeFor(state) {
  if (state === "lost") {
    return "The connection is lost and is tried again. What is below may be old.";
  }
  if (standby !== null) {
    return `Region ${standby.region} is the standby, and keeps a copy of the data. `
      + `Region ${standby.activeRegion} is active: open its page to place orders.`;
  }

  return isRedisReached ? "" : "Redis does not answer; a failover may be under way. Orders wait for the next primary.";
}

function onSnapshot(snapshot) {
  isRedisReached = snapshot.isRedisReached;
  standby = snapshot.region?.isStandby ? snapshot.region : null;
  if (standby === null) {
    openShop();
  } else {
    closeShop();
  }
  show();
}

/** Loads the products and the orders. This waits for the state of the system, because a standby cannot serve them. */
function openShop() {
  if (leaveProducts !== null) {
    return;
  }

  products.load();
  orders.restore();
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
    if (state !== "live" && standby === null) {
      openShop();
    }
    show();
  });
}

function disconnect() {
  leaveSystem?.();
  leaveSystem = null;
  closeShop();
}

document.addEventListener("visibilitychange", () => {
  clearTimeout(hiddenTimer);
  if (document.hidden) {
    hiddenTimer = setTimeout(disconnect, hiddenMilliseconds);
  } else {
    connect();
  }
});

render(byId("customer"), `You are ${customer.userId}.`);
connect();
