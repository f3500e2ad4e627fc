const timeoutMilliseconds = 30_000;
const attempts = 4;

/** An error response from a service (RFC 9457). The status is 0 if there was no response. */
export class Problem extends Error {
  constructor(status, body, retryAfter) {
    super(body.detail ?? body.title ?? (status === 0 ? "The service does not answer." : `The service answers ${status}.`));
    this.status = status;
    this.type = body.type ?? "";
    this.activeRegion = body.activeRegion ?? null;
    /** The time in seconds after which to retry, or null if the response does not contain it. */
    this.retryAfter = retryAfter;
  }

  get isOutOfStock() {
    return this.type === "urn:aspireredis:problem:out-of-stock";
  }

  /** Whether the same request may succeed later. */
  get mayPass() {
    const isStillRunning = this.type.endsWith("idempotency-key-in-use");
    return isStillRunning || [0, 429, 502, 504].includes(this.status) || (this.status === 503 && this.activeRegion === null);
  }
}

export async function request(path, options = {}) {
  let response;
  try {
    response = await fetch(path, { cache: "no-store", signal: AbortSignal.timeout(timeoutMilliseconds), ...options });
  } catch {
    throw new Problem(0, {}, null);
  }
  let body = null;
  try {
    body = await response.json();
  } catch {
    // Some responses have no body.
  }
  if (response.ok) return body;
  const seconds = Number.parseInt(response.headers.get("Retry-After") ?? "", 10);
  throw new Problem(response.status, body ?? {}, Number.isFinite(seconds) ? seconds : null);
}

// The idempotency keys of the orders whose outcome is unknown, by their JSON.
const unresolved = new Map();

/**
 * Places an order. Retries if the service is busy or the response is lost. The idempotency key prevents a second order.
 * onWait is called before each retry, with the reason and the delay in seconds.
 */
export async function placeOrder(order, onWait) {
  // If the customer tries again after the last retry, that must not become a second order either.
  const body = JSON.stringify(order);
  const key = unresolved.get(body) ?? randomHex(16);
  unresolved.delete(body);
  for (let attempt = 1; ; attempt++) {
    try {
      return await request("/orders", { method: "POST", headers: { "Content-Type": "application/json", "Idempotency-Key": key }, body });
    } catch (problem) {
      if (!(problem instanceof Problem) || !problem.mayPass) throw problem;
      if (attempt === attempts) {
        unresolved.set(body, key);
        throw problem;
      }
      const seconds = Math.min(problem.retryAfter ?? attempt, 60);
      onWait?.(problem, seconds);
      await new Promise(resolve => setTimeout(resolve, seconds * 1000));
    }
  }
}

/** Returns random bytes as hexadecimal text. crypto.randomUUID is available only with HTTPS or on localhost. */
export function randomHex(bytes) {
  return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), b => b.toString(16).padStart(2, "0")).join("");
}
