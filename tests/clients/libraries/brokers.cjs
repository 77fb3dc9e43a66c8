// One round of `scripts/bench --only brokers`: `brokers.cjs SYSTEM ADDRESSES QUEUE MS` prints five rates as JSON. Without the last
// two arguments, it only checks that the nodes have formed a cluster.

const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");

const [system, addressList, prefix, msText] = process.argv.slice(2);
const ADDRESSES = addressList.split(",");
const JOB = Buffer.alloc(100, "x");

/** @typedef {{ append(): Promise<unknown>, work(concurrency: number, handle: () => void, done: AbortSignal): Promise<void> }} Queue */

/**
 * Each connects, and returns the function that creates a queue with three replicas.
 * @type {Record<string, () => Promise<(name: string) => Promise<Queue>>>}
 */
const systems = {
  async weir() {
    const client = new (require("weir-client").Client)({ nodes: ADDRESSES });
    return async (name) => {
      const group = await client.group(name, "g").declare();
      return {
        append: () => client.append(name, { job: JOB }),
        work: (concurrency, handle, signal) => group.work(handle, { concurrency, signal }),
      };
    };
  },
  async rabbitmq() {
    const open = async (address) => (await require("amqplib").connect(`amqp://${address}`, { noDelay: true })).createConfirmChannel();
    const [channel, ...others] = await Promise.all(ADDRESSES.map(open));
    return async (name) => {
      await channel.assertQueue(name, { arguments: { "x-queue-type": "quorum" } });
      // A node that has not joined would leave the queue with fewer replicas.
      for (const other of others) await other.checkQueue(name);
      return {
        append: () => new Promise((resolve, reject) => channel.sendToQueue(name, JOB, { persistent: true }, (error) => (error ? reject(error) : resolve()))),
        async work(concurrency, handle, done) {
          const ended = once(done, "abort");
          await channel.prefetch(concurrency);
          const { consumerTag } = await channel.consume(name, (message) => {
            handle();
            channel.ack(message);
          });
          await ended;
          await channel.cancel(consumerTag);
        },
      };
    };
  },
  async nats() {
    const connection = await require("@nats-io/transport-node").connect({ servers: ADDRESSES, noRandomize: true });
    const manager = await require("@nats-io/jetstream").jetstreamManager(connection);
    const client = manager.jetstream();
    return async (name) => {
      await manager.streams.add({ name, subjects: [name], num_replicas: 3 });
      await manager.consumers.add(name, { durable_name: "g", ack_policy: "explicit" });
      const consumer = await client.consumers.get(name, "g");
      return {
        append: () => client.publish(name, JOB),
        async work(concurrency, handle, done) {
          for await (const message of await consumer.consume({ max_messages: concurrency })) {
            handle();
            message.ack();
            if (done.aborted) return;
          }
        },
      };
    };
  },
};

/**
 * Appends for a time or until there are enough jobs, and then works the jobs off. Returns both rates.
 * @type {(queue: Queue, concurrency: number, limit: { ms?: number, jobs?: number }) => Promise<number[]>}
 */
async function ratesOf(queue, concurrency, { ms = Infinity, jobs = Infinity }) {
  const began = performance.now();
  let count = 0;
  async function appendSome() {
    for (; count < jobs && performance.now() - began < ms; count++) await queue.append();
  }
  await Promise.all(Array.from({ length: concurrency }, appendSome));
  const appendedAt = performance.now();
  const done = new AbortController();
  let handled = 0;
  await queue.work(concurrency, () => ++handled === count && done.abort(), done.signal);
  return [appendedAt - began, performance.now() - appendedAt].map((tookMs) => (count * 1000) / tookMs);
}

/**
 * The median time from an append to its handler, with a pause of 10 ms between the jobs.
 * @type {(queue: Queue, count: number) => Promise<number>}
 */
async function tripMsOf(queue, count) {
  const sentAt = [];
  const times = [];
  const done = new AbortController();
  const working = queue.work(1, () => times.push(performance.now() - sentAt[times.length]) === count && done.abort(), done.signal);
  while (sentAt.length < count) {
    await sleep(10);
    sentAt.push(performance.now());
    await queue.append();
  }
  await working;
  return times.sort((a, b) => a - b)[count >> 1];
}

/** @type {() => Promise<number[]>} */
async function main() {
  const create = await systems[system]();
  if (!prefix) return await ratesOf(await create(`check${process.pid}`), 1, { ms: 100 });
  const ms = Number(msText);
  // Node.js optimises a function after a number of calls, so each library gets the same number, and not the same time.
  await ratesOf(await create(`${prefix}-warm-many`), 64, { jobs: 10_000 });
  await ratesOf(await create(`${prefix}-warm-one`), 1, { jobs: 3_000 });
  const [appends1, jobs1] = await ratesOf(await create(`${prefix}-one`), 1, { ms });
  const [appends64, jobs64] = await ratesOf(await create(`${prefix}-many`), 64, { ms });
  const tripMs = await tripMsOf(await create(`${prefix}-trips`), ms / 20);
  return [appends1, appends64, jobs1, jobs64, 1000 / tripMs];
}

main().then((rates) => process.stdout.write(`${JSON.stringify(rates)}\n`, () => process.exit()));
