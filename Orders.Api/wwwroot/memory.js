// Keeps what a reload must not lose. All windows share it, so each change reads the latest value first.
import { randomHex } from "./api.js";

export const maxOrders = 12;

const customerKey = "shop-customer";
const ordersKey = "shop-orders";
const requestsKey = "shop-requests";
const answersKey = "shop-answers";
const saleKey = "shop-sale";
// Repeating a request can place its order. After this time, nobody would expect that without a click.
const maxResumeMilliseconds = 60 * 60_000;

/** Returns the guest who uses this browser. */
export function currentCustomer() {
  const stored = read(customerKey) ?? "";
  const userId = /^guest-[0-9a-f]{8}$/.test(stored) ? stored : `guest-${randomHex(4)}`;
  write(customerKey, userId);
  return { userId, email: `${userId}@example.org` };
}

/** Returns the orders that were placed from this browser, newest first. Each has at least its orderId. */
export function rememberedOrders() {
  // The page once stored only the IDs.
  return readList(ordersKey)
    .map(order => typeof order === "string" ? { orderId: order } : order)
    .filter(order => /^[0-9a-f]{32}$/.test(order?.orderId));
}

export function rememberOrder(order) {
  const orders = rememberedOrders();
  const index = orders.findIndex(other => other.orderId === order.orderId);
  const changed = index < 0 ? [order, ...orders] : orders.with(index, order);
  write(ordersKey, JSON.stringify(changed.slice(0, maxOrders)));
}

export function forgetOrder(orderId) {
  write(ordersKey, JSON.stringify(rememberedOrders().filter(order => order.orderId !== orderId)));
}

/** Returns the requests for orders whose outcome is unknown, each with its idempotency key. */
export function rememberedRequests() {
  return readList(requestsKey).filter(request => typeof request?.key === "string");
}

/** Returns whether only the customer may send a remembered request again. */
export function needsClick({ isUnderWay, at }) {
  return !isUnderWay || Date.now() - at > maxResumeMilliseconds;
}

/** isUnderWay is false once the page has stopped sending the request, and has asked the customer to try again. */
export function rememberRequest(request, { isUnderWay }) {
  const others = rememberedRequests().filter(other => other.key !== request.key);
  write(requestsKey, JSON.stringify([...others, { ...request, isUnderWay, at: Date.now() }]));
}

/** Replaces a request by its final answer, which the other windows then show too. */
export function rememberAnswer({ key }, answer) {
  const answers = [{ key, answer }, ...readList(answersKey)];
  write(answersKey, JSON.stringify(answers.slice(0, maxOrders)));
  write(requestsKey, JSON.stringify(rememberedRequests().filter(request => request.key !== key)));
}

/** Returns the final answer that any window has got for a request, or undefined. */
export function rememberedAnswer({ key }) {
  return readList(answersKey).find(answered => answered?.key === key)?.answer;
}

/** Returns the SKU that was last chosen for a sale, or null. */
export const rememberedSale = () => read(saleKey);

export const rememberSale = sku => write(saleKey, sku);

function readList(key) {
  try {
    const list = JSON.parse(read(key));
    return Array.isArray(list) ? list : [];
  } catch {
    return [];
  }
}

function read(key) {
  try {
    return localStorage.getItem(key);
  } catch {
    return null;
  }
}

function write(key, text) {
  try {
    localStorage.setItem(key, text);
  } catch {
    // Without local storage, each visit has a new guest, and the page shows the orders only until it is closed.
  }
}
