// The producer that follows a plan: see README.md. A promise can't be cancelled.

const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client } = require("weir-client");

/** @type {(name: string, plan: string) => Promise<void>} */
async function main(name, plan) {
  const client = new Client({ timeoutMs: 120_000 });
  const chain = `${name}:chain`;
  for (const [n, line] of plan.trim().split("\n").entries()) {
    const [stream, bytes, then] = line.split(" ");
    const printed = client.append(`${name}:${stream}`, { n, padding: "x".repeat(Number(bytes)) }).then((id) => console.log(`${n} ${id}`));
    if (then === "pause") await sleep(5);
    if (then !== "wait") continue;
    await printed;
    await client.append(chain, { n }, { lastId: (await client.last(chain))?.id ?? "0" });
  }
  const numbers = [];
  for await (const entry of client.read(chain)) numbers.push(entry.get("n"));
  console.log("chain", ...numbers);
  await client.close();
}

main(process.argv[2], readFileSync(process.argv[3], "utf8"));
