// A worker that is the same in each language: see README.md.

const { existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client, Reject } = require("weir-client");

const [group, gate] = process.argv.slice(2);
const client = new Client();
const ended = new AbortController();

/** @param {import("weir-client").Job} job */
async function handle(job) {
  console.log("began", job.get("n"));
  if (job.get("rejected")) throw new Reject("it is malformed");
  while (!existsSync(gate)) await sleep(20, null, { signal: job.signal });
  await client.append(`done:${group}`, { n: job.get("n"), padding: "x".repeat(Number(job.get("padding"))) });
}

async function follow() {
  for await (const entry of client.follow("jobs", { after: "0", signal: ended.signal })) console.log("saw", entry.get("n"));
}

async function work() {
  const { MAX_DELIVER, KEEP_FINISHED_MS, STREAMS = "jobs", DRAIN_TIMEOUT_MS = 25_000 } = process.env;
  if (MAX_DELIVER) {
    await client.group("jobs", group).declare({ maxDeliver: Number(MAX_DELIVER), keepFinishedMs: Number(KEEP_FINISHED_MS) });
    console.log("declared");
  }
  const options = { concurrency: 3, drainTimeoutMs: Number(DRAIN_TIMEOUT_MS) };
  await Promise.all(STREAMS.split(" ").map((stream) => client.group(stream, group).work(handle, options)));
}

follow();
work().then(() => ended.abort());
