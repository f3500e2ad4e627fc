// Measures the npm package redlock on one server, with its default options. For each lock, prints the client, the
// acquire time and the release time. Both times are in ns on the machine's monotonic clock.
//   node redlock.mjs PORT CONTENDERS START SECONDS
import Redis from 'ioredis';
import redlockModule from 'redlock';

const Redlock = redlockModule.default ?? redlockModule;
const [port, contenders] = process.argv.slice(2, 4).map(Number);
const start = BigInt(process.argv[4]);
const end = start + BigInt(Math.round(Number(process.argv[5]) * 1e9));
const client = new Redis({ host: '127.0.0.1', port });
const redlock = new Redlock([client]);
redlock.on('error', () => { /* The library raises this event for each attempt that finds the lock held. */ });
const now = () => process.hrtime.bigint();
const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));

async function contend(contender) {
  const turns = [];
  while (now() < end) {
    let lock;
    try {
      lock = await redlock.acquire(['peer-contended'], 10000);
    } catch {
      continue; // The library gives up after ten attempts.
    }
    const acquired = now();
    await sleep(5);
    turns.push(`${contender} ${acquired} ${now()}`);
    await lock.release();
    await sleep(100);
  }
  return turns;
}

await client.ping();
await sleep(Math.max(0, Number(start - now()) / 1e6));
const turns = await Promise.all(Array.from({ length: contenders }, (_, i) => contend(i)));
console.log(turns.flat().join('\n'));
process.exit(0);
