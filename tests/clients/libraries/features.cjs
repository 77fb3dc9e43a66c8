// One run of `scripts/bench --only features`: `features.cjs CLIENT ADDRESSES PREFIX MS` runs each load that the client has for at
// most MS, on keys that begin with PREFIX, and prints the figures as JSON.

const { setTimeout: sleep } = require("node:timers/promises");

const [kind, addresses, prefix, limitText] = process.argv.slice(2);
const [host, port] = addresses.split(",")[0].split(":");
const SMALL = { event: "x".repeat(100) };
const LARGE = { event: require("node:crypto").randomBytes(75_000).toString("base64") };
const HOUR_MS = 3_600_000;
/** Few, since BullMQ searches a list for each job. */
const JOBS_COUNT = 1000;
const CANCEL_ROUNDS = 10;
const REPLAYED_COUNT = 100_000;

/**
 * A client has the operations of its loads.
 * @typedef {object} Queue
 * @property {(fields: object) => Promise<unknown>} append returns what names the job
 * @property {() => Promise<unknown>} [last]
 * @property {() => Promise<number>} [replay] reads one field of each entry, and returns their total length
 * @property {() => Promise<unknown>} [schedule]
 * @property {(job: unknown) => Promise<unknown>} [state]
 * @property {(job: unknown) => Promise<unknown>} [cancel]
 * @property {(job: unknown) => Promise<unknown>} [wait]
 * @property {(handle: () => Promise<void>) => Promise<() => Promise<unknown>>} [work] returns how to stop
 */

/** Each connects, and returns how to open a queue. @type {Record<string, () => (name: string) => Promise<Queue>>} */
const clients = {
  weir() {
    const client = new (require("weir-client").Client)(addresses);
    return async (name) => {
      const group = await client.group(name, "g").declare({ keepOutcomesMs: HOUR_MS });
      return {
        append: (fields) => client.append(name, fields),
        last: () => client.last(name),
        async replay() {
          let length = 0;
          for await (const entry of client.read(name)) length += entry.get("event").length;
          return length;
        },
        schedule: () => client.schedule(name, SMALL, { delayMs: HOUR_MS }),
        state: (id) => group.state(id),
        cancel: (id) => group.cancel(id),
        wait: (id) => group.wait(id),
        async work(handle) {
          const stop = new AbortController();
          const working = group.work(handle, { signal: stop.signal });
          return () => Promise.all([stop.abort(), working]);
        },
      };
    };
  },
  bullmq() {
    const { Queue, QueueEvents, Worker } = require("bullmq");
    const connection = { host, port };
    return async (name) => {
      const queue = new Queue(name, { connection });
      const events = new QueueEvents(name, { connection, autorun: false });
      return {
        append: (fields) => queue.add("job", fields),
        schedule: () => queue.add("job", SMALL, { delay: HOUR_MS }),
        state: (job) => queue.getJobState(job.id),
        cancel: (job) => queue.remove(job.id),
        wait: (job) => job.waitUntilFinished(events),
        async work(handle) {
          void events.run();
          const worker = new Worker(name, handle, { connection });
          await Promise.all([events.waitUntilReady(), worker.waitUntilReady()]);
          return () => Promise.all([worker.close(), events.close()]);
        },
      };
    };
  },
  ioredis() {
    const redis = new (require("ioredis"))({ host, port });
    return async (name) => ({
      append: (fields) => redis.xadd(name, "*", "event", fields.event),
      last: () => redis.xrevrange(name, "+", "-", "COUNT", 1),
      async replay() {
        let length = 0;
        for (let start = "-"; ; ) {
          const page = await redis.xrange(name, start, "+", "COUNT", 1000);
          for (const [, fields] of page) length += fields[1].length;
          if (page.length < 1000) return length;
          start = `(${page.at(-1)[0]}`;
        }
      },
    });
  },
};

/** The calls per second of so many callers. @type {(callers: number, call: (n: number) => Promise<unknown>, countMax?: number) => Promise<number>} */
async function rateOf(callers, call, countMax = Infinity) {
  const began = performance.now();
  let count = 0;
  async function callSome() {
    while (count < countMax && performance.now() - began < Number(limitText)) await call(count++);
  }
  await Promise.all(Array.from({ length: callers }, callSome));
  return (count * 1000) / (performance.now() - began);
}

/** @type {(queue: Queue, count: number) => Promise<unknown[]>} */
async function fill(queue, count) {
  const jobs = [];
  while (jobs.length < count) jobs.push(...(await Promise.all(Array.from({ length: 1000 }, () => queue.append(SMALL)))));
  return jobs;
}

/** Each has the operation that a client needs for it, and returns its figure. @type {Record<string, [keyof Queue, (queue: Queue) => Promise<number>]>} */
const loads = {
  "`schedule`, 64 at a time": ["schedule", (queue) => rateOf(64, queue.schedule)],
  "`state`, 64 at a time": [
    "state",
    async (queue) => {
      const jobs = await fill(queue, JOBS_COUNT);
      return rateOf(64, (n) => queue.state(jobs[n % JOBS_COUNT]));
    },
  ],
  "`cancel`, 64 at a time": [
    "cancel",
    async (queue) => {
      let seconds = 0;
      for (let round = 0; round < CANCEL_ROUNDS; round++) {
        const jobs = await fill(queue, JOBS_COUNT);
        seconds += JOBS_COUNT / (await rateOf(64, (n) => queue.cancel(jobs[n]), JOBS_COUNT));
      }
      return (CANCEL_ROUNDS * JOBS_COUNT) / seconds;
    },
  ],
  "appends of 100 kB, 16 at a time": ["work", (queue) => rateOf(16, () => queue.append(LARGE), 2000)],
  "append and `wait`, one at a time": [
    "wait",
    async (queue) => {
      const stop = await queue.work(async () => {});
      return rateOf(1, async () => queue.wait(await queue.append(SMALL))).finally(stop);
    },
  ],
  "from the end of a long job to its `wait`, ms": [
    "wait",
    async (queue) => {
      let endedAt = 0;
      const stop = await queue.work(async () => {
        await sleep(1500 + 500 * Math.random());
        endedAt = performance.now();
      });
      const delays = [];
      while (delays.length < 3) delays.push(await queue.wait(await queue.append(SMALL)).then(() => performance.now() - endedAt));
      await stop();
      return delays.sort((one, other) => one - other)[1];
    },
  ],
  "appends, one at a time": ["last", (queue) => rateOf(1, () => queue.append(SMALL))],
  "`last`, one at a time": ["last", (queue) => queue.append(SMALL).then(() => rateOf(1, queue.last))],
  "entries of a replay": [
    "replay",
    async (queue) => {
      await fill(queue, REPLAYED_COUNT);
      const replay = async () => require("node:assert").equal(await queue.replay(), REPLAYED_COUNT * SMALL.event.length);
      return REPLAYED_COUNT * (await rateOf(1, replay));
    },
  ],
};

async function main() {
  const open = clients[kind]();
  const figures = {};
  for (const [at, [name, [needed, measure]]] of Object.entries(loads).entries()) {
    const queue = await open(`${prefix}-${at}`);
    if (queue[needed]) figures[name] = await measure(queue);
  }
  process.stdout.write(JSON.stringify(figures), () => process.exit());
}

main();
