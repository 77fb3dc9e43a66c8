// One run of `scripts/bench --only features`: `features.cjs CLIENT ADDRESS PREFIX MS` runs each load that the client has for about
// MS, on keys that begin with PREFIX, and prints the figures as JSON. The library finds the nodes in WEIR_NODE.

const assert = require("node:assert");
const { setTimeout: sleep } = require("node:timers/promises");
const { clients, NEEDLE, SMALL } = require("./feature-clients.cjs");

/** @typedef {import("./feature-clients.cjs").Queue} Queue */

const [kind, address, prefix, limitText] = process.argv.slice(2);
const [host, port] = address.split(":");
const LIMIT_MS = Number(limitText);
const LARGE = { event: require("node:crypto").randomBytes(75_000).toString("base64") };
/** Few, since BullMQ searches a list for each job. */
const JOBS_COUNT = 1000;
const BACKLOG_COUNT = 10_000;
const REPLAYED_COUNT = 100_000;

/** The calls per second of so many callers. @type {(callers: number, call: (n: number) => Promise<unknown>, countMax?: number) => Promise<number>} */
async function rateOf(callers, call, countMax = Infinity) {
  const began = performance.now();
  let count = 0;
  async function callSome() {
    while (count < countMax && performance.now() - began < LIMIT_MS) await call(count++);
  }
  await Promise.all(Array.from({ length: callers }, callSome));
  return (count * 1000) / (performance.now() - began);
}

/** @type {(queue: Queue, count: number) => Promise<unknown[]>} */
async function fill(queue, count) {
  const append = queue.prepare ?? queue.append;
  const jobs = [];
  while (jobs.length < count) jobs.push(...(await Promise.all(Array.from({ length: 1000 }, () => append(SMALL)))));
  return jobs;
}

/** The jobs per second, for work that uses its jobs up. @type {(queue: Queue, count: number, rateFor: (jobs: unknown[]) => Promise<number>) => Promise<number>} */
async function rateInRounds(queue, count, rateFor) {
  let seconds = 0;
  let rounds = 0;
  for (; rounds < 10 && seconds * 1000 < LIMIT_MS; rounds++) seconds += count / (await rateFor(await fill(queue, count)));
  return (rounds * count) / seconds;
}

/** The median of three times from `mark` to `notice`. @type {(trial: (mark: () => Promise<void>, notice: () => void) => Promise<unknown>) => Promise<number>} */
async function delayOf(trial) {
  const delays = [];
  while (delays.length < 3) {
    let markedAt = 0;
    // The pause lets a client that polls slow down, as it does for a long job.
    const mark = async () => {
      await sleep(1500 + 500 * Math.random());
      markedAt = performance.now();
    };
    await trial(mark, () => delays.push(performance.now() - markedAt));
  }
  return delays.sort((one, other) => one - other)[1];
}

/** Runs `handle` as the handler of one new job. @type {(queue: Queue, handle: import("./feature-clients.cjs").Handler, observe?: (job: unknown) => Promise<unknown>) => Promise<void>} */
async function runJob(queue, handle, observe = queue.wait) {
  const stop = await queue.work(handle, 1);
  await observe(await queue.append(SMALL)).finally(stop);
}

/** Each has the operation that a client needs for it, and returns its figure. @type {Record<string, [keyof Queue, (queue: Queue) => Promise<number>]>} */
const loads = {
  "appends, one at a time": ["append", (queue) => rateOf(1, () => queue.append(SMALL))],
  "appends, 64 at a time": ["append", (queue) => rateOf(64, () => queue.append(SMALL))],
  "appends of 100 kB, 16 at a time": ["append", (queue) => rateOf(16, () => queue.append(LARGE), 2000)],
  "`last`, one at a time": ["last", (queue) => queue.append(SMALL).then(() => rateOf(1, queue.last))],
  "`get`, 64 at a time": ["get", (queue) => fill(queue, JOBS_COUNT).then((jobs) => rateOf(64, (n) => queue.get(jobs[n % JOBS_COUNT])))],
  "entries of a replay": [
    "replay",
    async (queue) => {
      await fill(queue, REPLAYED_COUNT);
      return REPLAYED_COUNT * (await rateOf(1, async () => assert.equal(await queue.replay(), REPLAYED_COUNT * SMALL.event.length)));
    },
  ],
  "entries of a search": [
    "search",
    async (queue) => {
      await (queue.prepare ?? queue.append)({ event: NEEDLE });
      await fill(queue, REPLAYED_COUNT);
      return REPLAYED_COUNT * (await rateOf(1, async () => assert.equal(await queue.search(), 1)));
    },
  ],
  "`schedule`, 64 at a time": ["schedule", (queue) => rateOf(64, queue.schedule)],
  "`state`, 64 at a time": ["state", (queue) => fill(queue, JOBS_COUNT).then((jobs) => rateOf(64, (n) => queue.state(jobs[n % JOBS_COUNT])))],
  "`cancel`, 64 at a time": ["cancel", (queue) => rateInRounds(queue, JOBS_COUNT, (jobs) => rateOf(64, (n) => queue.cancel(jobs[n]), JOBS_COUNT))],
  "jobs of a list": [
    "list",
    async (queue) => {
      await fill(queue, BACKLOG_COUNT);
      return BACKLOG_COUNT * (await rateOf(1, async () => assert.equal(await queue.list(), BACKLOG_COUNT)));
    },
  ],
  "jobs cancelled by a selection": [
    "cancelWaiting",
    async (queue) => {
      await fill(queue, BACKLOG_COUNT);
      return BACKLOG_COUNT * (await rateOf(1, queue.cancelWaiting, 1));
    },
  ],
  "empty handlers, 64 at a time": [
    "work",
    async (queue) => {
      const last = (await fill(queue, 3 * BACKLOG_COUNT)).at(-1);
      const began = performance.now();
      const stop = await queue.work(async () => {}, 64);
      await queue.wait(last);
      const rate = (3 * BACKLOG_COUNT * 1000) / (performance.now() - began);
      return stop().then(() => rate);
    },
  ],
  "`save`, one at a time": [
    "work",
    async (queue) => {
      let rate = 0;
      await runJob(queue, async (save) => {
        rate = await rateOf(1, save);
      });
      return rate;
    },
  ],
  "append and `wait`, one at a time": [
    "wait",
    async (queue) => {
      const stop = await queue.work(async () => {}, 1);
      return rateOf(1, async () => queue.wait(await queue.append(SMALL))).finally(stop);
    },
  ],
  "from the end of a long job to its `wait`, ms": ["wait", () => delayOf(async (mark, notice) => {
    const queue = await openQueue();
    await runJob(queue, mark, (job) => queue.wait(job).then(notice));
  })],
  "from a `save` to its `watch`, ms": ["watch", () => delayOf(async (mark, notice) => {
    const queue = await openQueue();
    // A watcher may skip a value that the job's end overtakes.
    const handle = (save) => mark().then(() => save(1)).then(() => sleep(100));
    await runJob(queue, handle, (job) => queue.watch(job, notice));
  })],
};

const open = clients[kind]({ host, port });
let queuesCount = 0;
/** @type {() => Promise<Queue>} */
const openQueue = () => open(`${prefix}-${queuesCount++}`);

async function main() {
  const figures = [];
  for (const [name, [needed, measure]] of Object.entries(loads)) {
    const queue = await openQueue();
    if (queue[needed]) figures.push([name, await measure(queue)]);
  }
  process.stdout.write(JSON.stringify(figures), () => process.exit());
}

main();
