import { randomHex } from "./api.js";

const customerKey = "shop-customer";
const ordersKey = "shop-orders";

/** Returns the guest who uses this browser. */
export function currentCustomer() {
  let userId = `guest-${randomHex(4)}`;
  try {
    const stored = localStorage.getItem(customerKey) ?? "";
    if (/^guest-[0-9a-f]{8}$/.test(stored)) {
      userId = stored;
    }
    localStorage.setItem(customerKey, userId);
  } catch {
    // Without local storage, each visit has a new guest.
  }

  return { userId, email: `${userId}@example.org` };
}

/** Returns the IDs of the orders that were placed from this browser, newest first. */
export function remembered() {
  try {
    const ids = JSON.parse(localStorage.getItem(ordersKey) ?? "[]");
    return Array.isArray(ids) ? ids.filter(id => /^[0-9a-f]{32}$/.test(id)) : [];
  } catch {
    return [];
  }
}

export function remember(ids) {
  try {
    localStorage.setItem(ordersKey, JSON.stringify(ids));
  } catch {
    // Without local storage, the page shows the orders only until it is closed.
  }
}
