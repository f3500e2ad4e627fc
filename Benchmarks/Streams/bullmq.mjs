// Measures BullMQ, a popular work queue for Node.js on Redis. Prints one line of JSON.
//   node bullmq.mjs drain PORT JOBS       measures the jobs per second of one process with a worker that does nothing
//   node bullmq.mjs commit PORT JOBS ROUNDS CONCURRENCY ACCOUNTS
//                                         measures the same for several rounds, with a worker that increments a counter
//   node bullmq.mjs work PORT JOBS        prints "ready", then measures the milliseconds from add to handler
//   node bullmq.mjs add PORT JOBS RATE    adds jobs for the command "work", at a rate per second
//   node bullmq.mjs delayed PORT JOBS     measures how many milliseconds late the jobs start, with a delay of 1 s
//   node bullmq.mjs idle PORT 1           prints "ready", then waits for a job that is due in an hour
import { Queue, Worker } from 'bullmq';
import Redis from 'ioredis';

const [mode, port, jobs, rate] = [process.argv[2], ...process.argv.slice(3).map(Number)];
const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
const options = { removeOnComplete: true, removeOnFail: true };
// Uses the machine's monotonic clock, so that times can be compared across processes.
const event = n => ({
  order_id: `order-${n}`,
  user_id: '88',
  total_cost: 49.9,
  at: process.hrtime.bigint().toString(),
});

function handled(name, concurrency, onJob) {
  let seen = 0;
  let done;
  const all = new Promise(resolve => {
    done = resolve;
  });
  const worker = new Worker(name, async job => onJob(job), { connection, concurrency, autorun: false });
  worker.on('completed', () => {
    if (++seen === jobs) {
      done();
    }
  });
  worker.on('error', error => {
    console.error(error);
    process.exit(1);
  });
  return { worker, all };
}

// Returns the jobs per second.
async function drain(concurrency, onJob) {
  const queue = new Queue('drain', { connection });
  for (let n = 0; n < jobs; n += 1000) {
    const length = Math.min(1000, jobs - n);
    await queue.addBulk(Array.from({ length }, (_, i) => ({ name: 'e', data: event(n + i), opts: options })));
  }
  const { worker, all } = handled('drain', concurrency, onJob);
  await worker.waitUntilReady();
  const start = process.hrtime.bigint();
  worker.run();
  await all;
  const seconds = Number(process.hrtime.bigint() - start) / 1e9;
  await worker.close();
  await queue.close();
  return jobs / seconds;
}

if (mode === 'drain') {
  console.log(JSON.stringify(await drain(100, () => {})));
} else if (mode === 'commit') {
  const [rounds, concurrency, accounts] = process.argv.slice(5).map(Number);
  const redis = new Redis({ ...connection, enableAutoPipelining: true });
  const charge = job => redis.hincrby(`peer-balance:${Number(job.id) % accounts}`, 'charges', 1);
  await drain(concurrency, charge);
  const rates = [];
  for (let round = 0; round < rounds; round++) {
    rates.push(Math.round(await drain(concurrency, charge)));
  }
  console.log(JSON.stringify(rates));
} else if (mode === 'work') {
  const times = [];
  const { worker, all } = handled('delivery', 8, job => {
    times.push(Number(process.hrtime.bigint() - BigInt(job.data.at)) / 1e6);
  });
  await worker.waitUntilReady();
  worker.run();
  console.log('ready');
  await all;
  // Waits until the output has been written. It is larger than the pipe's buffer, so Node.js might exit too early.
  await new Promise(resolve => process.stdout.write(JSON.stringify(times), resolve));
  await worker.close();
} else if (mode === 'delayed') {
  const queue = new Queue('delayed', { connection });
  const times = [];
  const { worker, all } = handled('delayed', 8, job => {
    times.push(Number(process.hrtime.bigint() - BigInt(job.data.at)) / 1e6 - 1000);
  });
  await worker.waitUntilReady();
  worker.run();
  for (let n = 0; n < jobs; n++) {
    await queue.add('e', event(n), { ...options, delay: 1000 });
    await new Promise(resolve => setTimeout(resolve, 20));
  }
  await all;
  await new Promise(resolve => process.stdout.write(JSON.stringify(times), resolve));
} else if (mode === 'idle') {
  const queue = new Queue('idle', { connection });
  await queue.add('e', event(0), { ...options, delay: 3600000 });
  const { worker, all } = handled('idle', 8, () => {});
  await worker.waitUntilReady();
  worker.run();
  console.log('ready');
  await all;
} else {
  const queue = new Queue('delivery', { connection });
  await queue.waitUntilReady();
  const start = process.hrtime.bigint();
  const adding = [];
  await new Promise(resolve => {
    let sent = 0;
    const timer = setInterval(() => {
      const due = Math.min(jobs, Math.floor(Number(process.hrtime.bigint() - start) / 1e9 * rate));
      for (; sent < due; sent++) {
        adding.push(queue.add('e', event(sent), options));
      }
      if (sent === jobs) {
        clearInterval(timer);
        resolve();
      }
    }, 1);
  });
  await Promise.all(adding);
  await queue.close();
}
process.exit(0);
