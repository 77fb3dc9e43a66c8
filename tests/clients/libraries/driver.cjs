// Makes the calls that the runner of the scenarios orders, and prints what happens: see README.md.

const { createInterface } = require("node:readline");
const { Client, JobLost, Reject, Retry, Snooze, Unavailable, UnknownOutcome } = require("weir-client");

/** @typedef {import("weir-client").Job} Job */
/** @typedef {Record<string, string>} Options */

/** @param {string} line */
const say = (line) => console.log(line.replaceAll("\n", " "));

console.warn = (...parts) => say(`warned ${parts.join(" ")}`);
// The first listener would print each warning once more.
process.removeAllListeners("warning").on("warning", (warning) => say(`warned ${warning.message}`));

/** @type {Record<string, () => unknown>} */
const ERRORS = {
  fails: () => new Error("it is broken"),
  panics: () => "it has crashed",
  wraps: () => new Error("the upload has failed", { cause: new Error("the disk is full") }),
  rejects: () => new Reject("it is malformed"),
  retries: () => new Retry("it is early", { delayMs: 3_600_000 }),
  snoozes: () => new Snooze({ delayMs: 10 }),
};

/** @type {(order: string[], jobs: Job[]) => unknown[] | undefined} */
function act([action, ...grouped], jobs) {
  if (action === "returns") return undefined;
  if (action === "overflows") return ["x".repeat(9000)];
  if (action === "groups") throw new AggregateError(grouped.map((it) => ERRORS[it]()));
  if (action in ERRORS) throw ERRORS[action]();
  if (action === "reverses") jobs.reverse();
  if (action === "doubles") jobs[1] = jobs[0];
  return jobs.map((job) => job.json("n"));
}

/** @type {(options: Options) => import("weir-client").Selection} */
const selectionOf = ({ state, having }) => ({ ...(state && { state: /** @type {import("weir-client").StateName} */ (state) }), ...(having && { having: having.replace(":", "=") }) });

class Play {
  /** @type {Map<number, (order: string[]) => void>} */
  waiting = new Map();
  callsCount = 0;
  unknown = {};
  stopping = new AbortController();
  closing = new AbortController();

  /** @param {Options} options */
  constructor({ nodes, stream, timeout }) {
    this.client = new Client({ nodes, timeoutMs: Number(timeout) });
    this.stream = stream;
    this.group = this.client.group(stream, "g");
  }

  /** @type {(name: string, doing: Promise<string>) => Promise<void>} */
  async report(name, doing) {
    const line = await doing.catch((error) => {
      if (!(error instanceof UnknownOutcome)) return `${name} failed ${error instanceof Unavailable ? "unavailable" : (error.reason ?? error)}`;
      this.unknown = { producer: error.metadata.producer, requestId: error.metadata.requestId };
      return `${name} failed unknown`;
    });
    if (!this.closing.signal.aborted) say(line);
  }

  /** @param {Job[]} jobs */
  async handle(jobs) {
    const number = ++this.callsCount;
    const [first] = jobs;
    say(`began ${jobs.map((job) => `${job.get("n")}@${job.deliveries}`).join(" ")}`);
    first.signal.addEventListener("abort", () => say(`told ${first.get("n")} ${first.lostBecause}`));
    const planned = jobs.flatMap((job) => job.get("does") ?? []);
    if (first.saved !== undefined) say(`has ${first.saved}`);
    const order = planned.length > 0 ? [planned.find((it) => it !== "returns") ?? "returns"] : await this.lastOrder(number, first);
    say(`returned ${number}`);
    return act(order, jobs);
  }

  /** @type {(number: number, job: Job) => Promise<string[]>} */
  lastOrder(number, job) {
    /** @param {string} value */
    const save = async (value) => job.save(value === "large" ? "x".repeat(9000) : Number(value));
    /** @param {Error} error */
    const fail = (error) => say(`save failed ${error instanceof JobLost ? "JOB_LOST" : error}`);
    return new Promise((resolve) => {
      this.waiting.set(number, (order) => (order[0] === "saves" ? save(order[1]).then(() => say(`saved ${order[1]}`), fail) : resolve(order)));
    });
  }

  /** @type {(options: Options, kind: string) => Promise<string>} */
  async work({ places = "1", timeout = "0", drain = "3600000", wait = "10" }, kind) {
    const options = { timeoutMs: Number(timeout), drainTimeoutMs: Number(drain), signal: this.stopping.signal };
    if (kind === "batches") await this.group.workInBatches((jobs) => this.handle(jobs), { size: Number(places), maxWaitMs: Number(wait), ...options });
    else await this.group.work(async (job) => (await this.handle([job]))?.[0], { concurrency: Number(places), ...options });
    return "work ended";
  }

  /** @type {(options: Options, kind: string) => Promise<string>} */
  async append({ stream = this.stream, count = "1", repeats }, kind) {
    const options = repeats ? this.unknown : {};
    const one = {
      append: () => this.client.append(stream, { n: 0 }, options),
      append_all: () => this.client.appendAll(stream, [{ n: 0 }], options),
      append_multi: () => this.client.appendMulti([{ stream, entries: [{ n: 0 }] }], options),
    }[kind];
    await Promise.all(Array.from({ length: Number(count) }, one));
    return "appended";
  }

  /** @param {Options} options */
  async follow({ after, since }) {
    const options = { after, since: since && new Date(Number(since)), onCaughtUp: () => say("following"), signal: this.closing.signal };
    for await (const entry of this.client.follow(this.stream, options)) say(`followed ${entry.get("n")}`);
    return "follow ended";
  }

  /** @param {Options} options */
  async wait({ id, request, timeout = "3600000" }) {
    const state = await this.group.wait(id ?? { requestId: request }, { timeoutMs: Number(timeout) });
    return `waited ${state.name} ${state.result}`;
  }

  /** @param {Options} options */
  async watch({ id, request }) {
    for await (const state of this.group.watch(id ?? { requestId: request }, { signal: this.closing.signal })) {
      if (state.hasEnded) return `watch ended ${state.name}`;
      say(`watched ${state.name} ${state.saved ?? "none"}`);
    }
    return "watch ended early";
  }

  /** @param {Options} options */
  async state({ request }) {
    return `state ${(await this.group.state({ requestId: request })).name}`;
  }

  /** @param {Options} options */
  async schedule({ request, name, delay, max_wait: maxWait }) {
    const naming = name ? { name, replace: true, maxWaitMs: Number(maxWait) } : { requestId: request };
    await this.client.schedule(this.stream, { n: 0 }, { delayMs: Number(delay), ...naming });
    return "scheduled";
  }

  /** @param {Options} options */
  async jobs(options) {
    const listed = [];
    for await (const job of this.group.jobs(selectionOf(options))) listed.push(`${job.get("n")}:${job.state.name}:${job.state.saved ?? "none"}`);
    return `listed ${listed.join(" ")}`;
  }

  /** @param {Options} options */
  async cancel(options) {
    if (options.request) return `cancelled ${(await this.group.cancel({ requestId: options.request })).name}`;
    return `cancelled ${await this.group.cancel(selectionOf(options), { dryRun: Boolean(options.dry) })}`;
  }

  /** @param {Options} options */
  async redrive(options) {
    return `redriven ${(await this.group.redrive({ ...selectionOf(options), afresh: Boolean(options.afresh) })).redriven}`;
  }

  /** @param {Options} options */
  async get({ id }) {
    return `got ${(await this.client.get(this.stream, id))?.get("n") ?? "none"}`;
  }

  /** @param {Options} options */
  async declare({ start_within: startWithin, newest_wins: orderBy }) {
    await this.group.declare({ startWithinMs: Number(startWithin), orderBy, newestWins: Boolean(orderBy) });
    return "declared";
  }

  /** @param {Options} options */
  async erase({ having, dry }) {
    const it = await this.client.erase(this.stream, { ...selectionOf({ having }), dryRun: Boolean(dry) });
    return `erased ${it.entries} ${it.deadLetters} ${it.scheduled} ${it.results} ${it.unmatchedResults}`;
  }

  /** @type {(verb: string, words: string[], options: Options) => Promise<void>} */
  async perform(verb, [number, ...order], options) {
    if (verb === "handler") this.waiting.get(Number(number))(order);
    else if (verb === "stop" || verb === "abandon") this.stopping.abort();
    else if (verb === "close") {
      this.closing.abort();
      await this.client.close();
      say("closed");
    } else {
      const name = { batches: "work", append_all: "append", append_multi: "append" }[verb] ?? verb;
      void this.report(name, this[name](options, verb));
    }
  }
}

async function main() {
  let play;
  for await (const line of createInterface(process.stdin)) {
    const [verb, ...words] = line.split(" ");
    const options = Object.fromEntries(words.map((word) => word.split("=")));
    if (verb === "connect") play = new Play(options);
    else await play.perform(verb, words, options);
  }
  process.exit();
}

main();
