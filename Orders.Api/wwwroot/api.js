const timeoutMilliseconds = 30_000;
const maxAttempts = 4;

/** An error response from a service (RFC 9457). The status is 0 if there was no response. */
class Problem extends Error {
  constructor(status, body, retryAfter) {
    const fallback = status === 0 ? "The service does not answer." : `The service answers ${status}.`;
    super(body.detail ?? body.title ?? fallback);
    this.status = status;
    this.type = body.type ?? "";
    this.activeRegion = body.activeRegion ?? null;
    /** The current prices by SKU, if the order has expected other ones; otherwise, null. */
    this.prices = body.prices ?? null;
    /** The time in seconds after which to retry, or null if the response does not contain it. */
    this.retryAfter = retryAfter;
  }

  get isOutOfStock() {
    return this.type === "urn:aspireredis:problem:out-of-stock";
  }

  /** Whether the same request may succeed later. */
  get isTransient() {
    const isStillRunning = this.type.endsWith("idempotency-key-in-use");
    const isUnavailable = this.status === 503 && this.activeRegion === null;
    return isStillRunning || isUnavailable || [0, 408, 429, 502, 504].includes(this.status);
  }

  /** Whether the service has refused the request. After any other problem, its outcome is unknown. */
  get isRefusal() {
    return this.status >= 400 && this.status < 500 && !this.isTransient;
  }
}

export async function request(path, options = {}) {
  let response;
  try {
    response = await fetch(path, { cache: "no-store", signal: AbortSignal.timeout(timeoutMilliseconds), ...options });
  } catch {
    throw new Problem(0, {}, null);
  }

  const body = await response.json().catch(() => null);
  if (!response.ok) {
    throw new Problem(response.status, body ?? {}, retryAfterOf(response));
  }
  // Each success has a body, so the connection was lost after the headers.
  if (body === null) {
    throw new Problem(0, {}, null);
  }

  return body;
}

/** Returns the seconds in the header Retry-After, or null if the response does not contain it. */
function retryAfterOf(response) {
  const seconds = Number.parseInt(response.headers.get("Retry-After") ?? "", 10);
  return Number.isFinite(seconds) ? seconds : null;
}

/** Sends one of many similar requests. The flags 00 turn off tracing, so that these displace no traces of orders. */
export const poll = path => request(path, { headers: { traceparent: `00-${randomHex(16)}-${randomHex(8)}-00` } });

/**
 * Places an order. Retries if the service is busy or the response is lost. The idempotency key prevents a second order.
 * onWait is called before each retry, with the reason and the delay in seconds.
 */
export async function placeOrder({ key, order }, onWait) {
  const headers = { "Content-Type": "application/json", "Idempotency-Key": key };
  for (let attempt = 1; ; attempt++) {
    try {
      return await request("/orders", { method: "POST", headers, body: JSON.stringify(order) });
    } catch (problem) {
      if (!problem.isTransient || attempt === maxAttempts) {
        throw problem;
      }

      const seconds = Math.min(problem.retryAfter ?? attempt, 60);
      onWait(problem, seconds);
      await new Promise(resolve => setTimeout(resolve, seconds * 1000));
    }
  }
}

/** Returns random bytes as hexadecimal text. crypto.randomUUID is available only with HTTPS or on localhost. */
export function randomHex(length) {
  const bytes = crypto.getRandomValues(new Uint8Array(length));
  return Array.from(bytes, byte => byte.toString(16).padStart(2, "0")).join("");
}
