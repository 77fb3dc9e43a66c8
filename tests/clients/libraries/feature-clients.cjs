// The clients of `features.cjs`. Each has the operations that its interface offers, in the way in which its users would write them.

const { promisify } = require("node:util");
const execFile = promisify(require("node:child_process").execFile);

const SMALL = { event: "x".repeat(100) };
/** The text that a search looks for. */
const NEEDLE = "needle";
const HOUR_MS = 3_600_000;
const PAGE = 1000;

/**
 * @typedef {object} Queue
 * @property {(fields: object) => Promise<unknown>} [prepare] appends outside of a measurement, where `append` is missing or slow
 * @property {(fields: object) => Promise<unknown>} [append] returns what names the job
 * @property {() => Promise<unknown>} [last]
 * @property {(job: unknown) => Promise<unknown>} [get]
 * @property {() => Promise<number>} [replay] reads one field of each entry, and returns their total length
 * @property {() => Promise<number>} [search] returns how many entries have the needle
 * @property {() => Promise<unknown>} [schedule]
 * @property {(job: unknown) => Promise<unknown>} [state]
 * @property {(job: unknown) => Promise<unknown>} [cancel]
 * @property {(job: unknown) => Promise<unknown>} [wait]
 * @property {(job: unknown, onSaved: () => void) => Promise<unknown>} [watch] ends with the job
 * @property {() => Promise<number>} [list] returns how many jobs wait
 * @property {() => Promise<unknown>} [cancelWaiting]
 * @property {(handle: Handler, concurrency: number) => Promise<() => Promise<unknown>>} [work] returns how to stop
 * @typedef {(save: (value: number) => Promise<unknown>) => Promise<void>} Handler
 * @typedef {(name: string) => Promise<Queue>} Open
 */

/** @type {<T>(items: AsyncIterable<T> | Iterable<T>, numberOf?: (item: T) => number) => Promise<number>} */
async function sumOf(items, numberOf = () => 1) {
  let sum = 0;
  for await (const item of items) sum += numberOf(item);
  return sum;
}

/** Repeats `turn` until the returned function is called. @type {(turn: () => Promise<unknown>) => Promise<() => Promise<unknown>>} */
async function repeat(turn) {
  let isStopped = false;
  const running = (async () => {
    while (!isStopped) await turn();
  })();
  return () => {
    isStopped = true;
    return running;
  };
}

/** @type {() => Open} */
function library() {
  const client = new (require("weir-client").Client)();
  return async (name) => {
    const group = await client.group(name, "g").declare({ keepOutcomesMs: HOUR_MS });
    return {
      append: (fields) => client.append(name, fields),
      last: () => client.last(name),
      get: (id) => client.get(name, id),
      replay: () => sumOf(client.read(name), (entry) => entry.get("event").length),
      search: () => sumOf(client.read(name, { where: NEEDLE })),
      schedule: () => client.schedule(name, SMALL, { delayMs: HOUR_MS }),
      state: (id) => group.state(id),
      cancel: (id) => group.cancel(id),
      wait: (id) => group.wait(id),
      async watch(id, onSaved) {
        for await (const state of group.watch(id)) if (state.saved) onSaved();
      },
      list: () => sumOf(group.jobs({ state: "waiting" })),
      cancelWaiting: () => group.cancel({ state: "waiting" }),
      async work(handle, concurrency) {
        const stop = new AbortController();
        const working = group.work((job) => handle((value) => job.save(value)), { concurrency, signal: stop.signal });
        return () => Promise.all([stop.abort(), working]);
      },
    };
  };
}

/** For an interface whose queues the library declares and fills. @type {(operationsOf: (name: string) => Queue) => Open} */
function besideLibrary(operationsOf) {
  const open = library();
  return async (name) => ({ prepare: (await open(name)).append, ...operationsOf(name) });
}

/** @type {(connection: { host: string, port: string }) => Open} */
function bullmq(connection) {
  const { Queue, QueueEvents, Worker } = require("bullmq");
  return async (name) => {
    const queue = new Queue(name, { connection });
    const events = new QueueEvents(name, { connection, autorun: false });
    return {
      append: (fields) => queue.add("job", fields),
      get: (job) => queue.getJob(job.id),
      schedule: () => queue.add("job", SMALL, { delay: HOUR_MS }),
      state: (job) => queue.getJobState(job.id),
      cancel: (job) => queue.remove(job.id),
      wait: (job) => job.waitUntilFinished(events),
      watch: (job, onSaved) => job.waitUntilFinished(events.on("progress", onSaved)),
      list: async () => (await queue.getWaiting()).length,
      cancelWaiting: () => queue.drain(),
      async work(handle, concurrency) {
        void events.run();
        const worker = new Worker(name, (job) => handle((value) => job.updateProgress(value)), { connection, concurrency });
        await Promise.all([events.waitUntilReady(), worker.waitUntilReady()]);
        return () => Promise.all([worker.close(), events.close()]);
      },
    };
  };
}

/** The commands that Redis has, too. @type {(call: (...words: unknown[]) => Promise<any>, name: string) => Queue} */
function streamCommands(call, name) {
  async function sumOfValues(numberOf) {
    let sum = 0;
    for (let start = "-"; ; ) {
      const page = await call("XRANGE", name, start, "+", "COUNT", PAGE);
      for (const [, fields] of page) sum += numberOf(fields[1]);
      if (page.length < PAGE) return sum;
      start = `(${page.at(-1)[0]}`;
    }
  }
  return {
    append: (fields) => call("XADD", name, "*", "event", fields.event),
    last: () => call("XREVRANGE", name, "+", "-", "COUNT", 1),
    get: (id) => call("XRANGE", name, id, id),
    replay: () => sumOfValues((value) => value.length),
    search: () => sumOfValues((value) => Number(value.includes(NEEDLE))),
  };
}

/** @type {(call: (...words: unknown[]) => Promise<any>, name: string) => Queue} */
function jobCommands(call, name) {
  async function* steps(command, ...options) {
    for (let after = []; ; ) {
      const [cursor, found] = await call("XGROUP", command, name, "g", "STATE", "waiting", ...options, ...after);
      yield found;
      if (!cursor) return;
      after = ["AFTER", cursor];
    }
  }
  return {
    schedule: () => call("XSCHEDULE", name, "IN", HOUR_MS, "event", SMALL.event),
    state: (id) => call("XGROUP", "STATE", name, "g", id),
    cancel: (id) => call("XGROUP", "CANCEL", name, "g", id),
    list: () => sumOf(steps("JOBS", "COUNT", PAGE), (jobs) => jobs.length),
    cancelWaiting: () => sumOf(steps("CANCELJOBS")),
  };
}

/** @type {(connection: { host: string, port: string }) => Open} */
function ioredisAtRedis(connection) {
  const redis = new (require("ioredis"))(connection);
  return async (name) => streamCommands(redis.call.bind(redis), name);
}

/** @type {(connection: { host: string, port: string }) => Open} */
function ioredis(connection) {
  // A blocked read needs a connection of its own.
  const [redis, reader] = [0, 1].map(() => new (require("ioredis"))(connection));
  const call = redis.call.bind(redis);
  return besideLibrary((name) => ({
    ...streamCommands(call, name),
    ...jobCommands(call, name),
    wait: (id) => call("XGROUP", "STATE", name, "g", id, "BLOCK", HOUR_MS),
    work: (handle, concurrency) =>
      repeat(async () => {
        const read = await reader.xreadgroup("GROUP", "g", "c", "COUNT", concurrency, "BLOCK", 100, "STREAMS", name, ">");
        const ids = read?.[0][1].map(([id]) => id) ?? [];
        await Promise.all(ids.map((id) => handle((value) => reader.call("XGROUP", "SAVE", name, "g", "c", id, value))));
        if (read) void reader.xack(name, "g", ...ids);
      }),
  }));
}

/** @type {(program: string, words: unknown[]) => Promise<string>} */
const outputOf = async (program, words) => (await execFile(program, words.map(String), { maxBuffer: Infinity })).stdout;

/** @type {(connection: { host: string, port: string }) => Open} */
function redisCli({ host, port }) {
  const call = async (...words) => JSON.parse(await outputOf("redis-cli", ["-h", host, "-p", port, "-2", "--json", ...words]));
  return besideLibrary((name) => ({ ...streamCommands(call, name), ...jobCommands(call, name) }));
}

/** @type {() => Open} */
function commandLine() {
  return besideLibrary((name) => {
    const linesOf = async (...words) => (await outputOf(process.env.WEIR_PROGRAM, [...words, "--stream", name])).trimEnd().split("\n");
    const ofGroup = (...words) => linesOf("group", ...words, "--group", "g");
    return {
      append: (fields) => linesOf("append", "event", fields.event),
      last: () => linesOf("read", "--reverse", "--limit", 1),
      get: (id) => linesOf("stream", "get", id),
      replay: async () => (await linesOf("read", "--field", "event")).join("").length,
      search: async () => (await linesOf("read", "--where", NEEDLE)).length,
      schedule: () => linesOf("append", "--in", "1h", "event", SMALL.event),
      state: (id) => ofGroup("state", id),
      cancel: (id) => ofGroup("cancel", id),
      list: async () => (await ofGroup("jobs", "--state", "waiting", "--json")).length,
      cancelWaiting: () => ofGroup("cancel", "--state", "waiting", "--yes"),
    };
  });
}

/** Posts `body`, or without one gets the path. @type {(connection: { host: string, port: string }, path: string, body?: object) => Promise<string>} */
function request(connection, path, body) {
  return new Promise((resolve, reject) => {
    const onResponse = (response) => require("node:stream/consumers").text(response).then(response.statusCode === 200 ? resolve : reject, reject);
    require("node:http")
      .request({ ...connection, path, method: body ? "POST" : "GET" }, onResponse)
      .on("error", reject)
      .end(body && JSON.stringify(body));
  });
}

/** @type {(connection: { host: string, port: string }) => Open} */
function http(connection) {
  return besideLibrary((name) => {
    const call = async (path, body) => JSON.parse(await request(connection, `/v1/streams/${name}/${path}`, body));
    const settle = (settlements) => call("groups/g/settle", { settlements });
    async function* entries(query) {
      for (let after = "0"; after; ) {
        const page = await call(`entries?limit=${PAGE}&after=${after}${query}`);
        yield page.entries;
        after = page.next ?? page.entries.at(-1)?.id;
      }
    }
    return {
      append: async (fields) => (await call("entries", fields)).id,
      last: () => call("entries?reverse=true&limit=1"),
      replay: () => sumOf(entries(""), (page) => page.reduce((sum, entry) => sum + entry.fields.event.length, 0)),
      search: () => sumOf(entries(`&where=${NEEDLE}`), (page) => page.length),
      schedule: () => call(`entries?delay_ms=${HOUR_MS}`, SMALL),
      state: (id) => call(`groups/g/job?id=${id}`),
      cancel: (id) => call("groups/g/cancel", { id }),
      wait: (id) => call(`groups/g/job?id=${id}&wait_ms=60000`),
      work: (handle, concurrency) =>
        repeat(async () => {
          const { deliveries } = await call("groups/g/fetch", { consumer: "c", entries_max: concurrency, wait_ms: 100 });
          await Promise.all(deliveries.map(({ token }) => handle((saved) => settle([{ token, action: "SAVE", saved }]))));
          if (deliveries.length) void settle(deliveries.map(({ token }) => ({ token, action: "ACK" })));
        }),
    };
  });
}

/** Follows the steps of a search, as the page's script does. @type {(connection: { host: string, port: string }) => Open} */
function consolePages(connection) {
  return besideLibrary((name) => ({
    async search() {
      for (let link = `stream?key=${name}&q=${NEEDLE}`; ; ) {
        const page = await request(connection, `/${link}`);
        link = page.match(/href="\.\/([^"]*)">Continue</)?.[1].replaceAll("&amp;", "&");
        if (!link) return page.split('<td class="id">').length - 1;
      }
    },
  }));
}

/** @type {Record<string, (connection: { host: string, port: string }) => Open>} */
const clients = { library, bullmq, ioredis, ioredisAtRedis, redisCli, commandLine, http, consolePages };
module.exports = { clients, NEEDLE, SMALL };
