// Takes part with a stock Redis client. docs/reference/other-clients.md has the rules.
import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import Redis from "ioredis";

const orders = "events:order-placed:{default}";
const invoices = "events:invoice-issued:{default}";
const group = "storefront";
const consumer = "storefront-1";
const deduplicationSeconds = 3600;
const compareAndDelete = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

const redis = connect(process.env);

await createGroup();
await withLock("user_lock:88:{default}", placeOrder);
await consumeInvoices();

// The AppHost sets REDIS_URI for a single server, and REDIS_SENTINELS for a deployment with Sentinels.
function connect(settings) {
  if (settings.REDIS_URI) {
    return new Redis(settings.REDIS_URI);
  }

  return new Redis({
    sentinels: settings.REDIS_SENTINELS.split(",").map(toAddress),
    name: settings.REDIS_SERVICENAME,
    password: settings.REDIS_PASSWORD,
    sentinelPassword: settings.REDIS_PASSWORD,
    // Sentinels in containers report addresses that only other containers can reach.
    natMap: toNatMap(settings.REDIS_ENDPOINTMAP),
  });
}

function toNatMap(endpointMap) {
  const natMap = {};
  for (const pair of endpointMap?.split(",") ?? []) {
    const [reported, reachable] = pair.split("=");
    natMap[reported] = toAddress(reachable);
  }
  return natMap;
}

function toAddress(text) {
  const [host, port] = text.split(":");
  return { host, port: Number(port) };
}

async function createGroup() {
  try {
    await redis.xgroup("CREATE", invoices, group, "0", "MKSTREAM");
  } catch (error) {
    if (!error.message.startsWith("BUSYGROUP")) {
      throw error;
    }
  }
}

async function placeOrder() {
  // If a reply is lost, the client repeats this command. Add a field event_id, so that the order still counts once.
  await redis.xadd(orders, "*", "order_id", "1024", "user_id", "88", "total_cost", "159.99");
  console.log("Placed order 1024. Billing waits until this service releases the lock of user 88.");

  // This stands for more work on the user's account.
  await delay(2000);
}

async function withLock(key, work) {
  const token = randomUUID();
  const deadline = AbortSignal.timeout(60_000);
  while (!await redis.set(key, token, "NX", "PX", 30_000)) {
    await delay(100, null, { signal: deadline });
  }

  try {
    await work();
  } finally {
    await redis.eval(compareAndDelete, 1, key, token);
  }
}

async function consumeInvoices() {
  while (true) {
    // The id 0 returns the entries that a crash or a lost reply has left pending for this consumer.
    const pending = await read("0");
    const entries = pending.length > 0 ? pending : await read(">");
    for (const [id, fields] of entries) {
      await handle(toMap(fields ?? []));
      await redis.xack(invoices, group, id);
    }
  }
}

async function read(id) {
  const streams = await redis.xreadgroup("GROUP", group, consumer, "COUNT", 10, "BLOCK", 5000, "STREAMS", invoices, id);
  return streams ? streams[0][1] : [];
}

async function handle(entry) {
  // An operator has requeued a dead letter of another group.
  const isForOtherGroup = entry.has("only_for_group") && entry.get("only_for_group") !== group;
  if (isForOtherGroup || entry.get("event_type") !== "invoice-issued") {
    return;
  }

  const seen = `storefront:seen:${entry.get("event_id")}`;
  if (await redis.exists(seen)) {
    return;
  }

  // The effect and its mark are one transaction, so a duplicate cannot add the amount again.
  const replies = await redis.multi()
    .incrbyfloat("storefront:invoiced", entry.get("amount"))
    .set(seen, "1", "EX", deduplicationSeconds)
    .exec();
  const [error, total] = replies[0];
  if (error) {
    throw error;
  }

  console.log(`Got the invoice for order ${entry.get("orderId")}. The total is now ${Number(total).toFixed(2)}.`);
}

function toMap(fields) {
  const entry = new Map();
  for (let index = 0; index < fields.length; index += 2) {
    entry.set(fields[index], fields[index + 1]);
  }
  return entry;
}
