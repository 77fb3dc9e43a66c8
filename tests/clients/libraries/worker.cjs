// The worker of the scenarios: see README.md.

const { existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client } = require("weir-client");

const [group, gate] = process.argv.slice(2);
const client = new Client();
const ended = new AbortController();

/** @param {import("weir-client").Job} job */
async function handle(job) {
  console.log("began", job.get("n"));
  while (!existsSync(gate)) await sleep(20);
  await client.append(`done:${group}`, { n: job.get("n"), padding: "x".repeat(Number(job.get("padding"))) });
}

async function follow() {
  for await (const entry of client.follow("jobs", { after: "0", signal: ended.signal })) console.log("saw", entry.get("n"));
}

follow();
client.group("jobs", group).work(handle, { concurrency: 3 }).then(() => ended.abort());
