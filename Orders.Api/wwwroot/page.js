import { byId, render } from "./dom.js";
import { currentCustomer } from "./memory.js";
import { Orders } from "./orders.js";
import { Products } from "./products.js";
import { Sale } from "./sale.js";
import { System } from "./system.js";

// Reports a lost connection only after this time, because most reconnections are faster.
const lostMilliseconds = 1500;
const labels = { connecting: "Connecting…", live: "Live", lost: "Connection lost, trying again" };

const customer = currentCustomer();
const orders = new Orders();
const sale = new Sale(orders);
const products = new Products({ customer, orders, onChange: all => sale.update(all) });
const system = new System({ onSnapshot });

const states = {};
let connection = "connecting";
let isRedisReached = true;
// The state of this region while another one is active; otherwise, null.
let standby = null;
let lostTimer = null;
let leaveSystem = null;
let leaveProducts = null;

function show() {
  if (states.products === "lost" || states.system === "lost") {
    lostTimer ??= setTimeout(showLost, lostMilliseconds);
    draw();
    return;
  }

  clearTimeout(lostTimer);
  lostTimer = null;
  const hasProducts = states.products === "live" || standby !== null;
  const hasSystem = states.system === "live" || states.system === "closed";
  connection = hasProducts && hasSystem ? "live" : "connecting";
  draw();
}

function showLost() {
  connection = "lost";
  draw();
}

function draw() {
  const pill = byId("connection");
  pill.dataset.state = connection;
  render(pill, labels[connection]);

  const main = document.querySelector("main");
  main.classList.toggle("stale", connection === "lost");
  main.hidden = standby !== null;

  const notice = byId("notice");
  const text = noticeText();
  notice.hidden = text === "";
  notice.dataset.kind = standby !== null && connection === "live" ? "info" : "";
  render(notice, text);
}

function noticeText() {
  if (connection === "lost") {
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

  orders.open();
  leaveProducts = products.open(state => {
    states.products = state;
    show();
  });
}

function closeShop() {
  orders.close();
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

/** All windows share six connections for a host, so a hidden one uses none. */
function followIfVisible() {
  if (document.hidden) {
    disconnect();
  } else {
    connect();
  }
}

document.addEventListener("visibilitychange", followIfVisible);
render(byId("customer"), `You are ${customer.userId}.`);
followIfVisible();
