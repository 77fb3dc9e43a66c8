// Makes the calls that the runner of the scenarios orders, and prints what happens: see README.md.

const { createInterface } = require("node:readline");
const { Client, Reject, Retry, Snooze, Unavailable, UnknownOutcome } = require("weir-client");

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
    const order = planned.length > 0 ? [planned.find((it) => it !== "returns") ?? "returns"] : await new Promise((resolve) => this.waiting.set(number, resolve));
    say(`returned ${number}`);
    return act(order, jobs);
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
  async wait({ id, timeout = "3600000" }) {
    const state = await this.group.wait(id, { timeoutMs: Number(timeout) });
    return `waited ${state.name} ${state.result}`;
  }

  /** @param {Options} options */
  async erase({ having, dry }) {
    const it = await this.client.erase(this.stream, { having: having?.replace(":", "="), dryRun: Boolean(dry) });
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
