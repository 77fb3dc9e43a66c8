// One run of `scripts/bench --only libraries`: `race.cjs CLIENT ADDRESS QUEUE COUNT` appends COUNT jobs, then works on them, and
// prints both rates.

const [kind, address, queue, countText] = process.argv.slice(2);
const COUNT = Number(countText);
const IN_FLIGHT = 64;
const FIELDS = { event: "x".repeat(100) };
const [host, port] = address.split(":");

/** @typedef {{ append(): Promise<unknown>, work(handle: () => Promise<void>, done: AbortSignal): Promise<void> }} Runner */

/** @type {Record<string, () => Promise<Runner>>} */
const runners = {
  async weir() {
    const client = new (require("weir-client").Client)(address);
    const group = await client.group(queue, "g").declare();
    return {
      append: () => client.append(queue, FIELDS),
      work: (handle, signal) => group.work(handle, { concurrency: IN_FLIGHT, signal }),
    };
  },
  async ioredis() {
    const redis = new (require("ioredis"))({ host, port });
    await redis.xgroup("CREATE", queue, "g", "0", "MKSTREAM");
    return {
      append: () => redis.xadd(queue, "*", "event", FIELDS.event),
      async work(handle, done) {
        let acknowledged;
        while (!done.aborted) {
          // The acknowledgement of the last batch is under way beside this read.
          const [[, entries]] = await redis.xreadgroup("GROUP", "g", "c", "COUNT", IN_FLIGHT, "BLOCK", 0, "STREAMS", queue, ">");
          await Promise.all(entries.map(handle));
          acknowledged = redis.xack(queue, "g", ...entries.map(([id]) => id));
        }
        await acknowledged;
      },
    };
  },
  async bullmq() {
    const { Queue, Worker } = require("bullmq");
    const connection = { host, port };
    const jobs = new Queue(queue, { connection, defaultJobOptions: { removeOnComplete: true } });
    return {
      append: () => jobs.add("job", FIELDS),
      async work(handle, done) {
        const worker = new Worker(queue, handle, { connection, concurrency: IN_FLIGHT });
        await require("node:events").once(done, "abort");
        await worker.close();
      },
    };
  },
};

/** @type {(work: () => Promise<unknown>) => Promise<number>} */
async function rateOf(work) {
  const began = performance.now();
  await work();
  return (COUNT * 1000) / (performance.now() - began);
}

async function main() {
  const runner = await runners[kind]();
  let appended = 0;
  async function appendSome() {
    while (appended++ < COUNT) await runner.append();
  }
  const done = new AbortController();
  let handled = 0;
  async function handle() {
    if (++handled === COUNT) done.abort();
  }
  const appending = await rateOf(() => Promise.all(Array.from({ length: IN_FLIGHT }, appendSome)));
  const working = await rateOf(() => runner.work(handle, done.signal));
  process.stdout.write(`${appending} ${working}\n`, () => process.exit());
}

main();
