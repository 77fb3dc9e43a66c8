// The producer that follows a plan: see README.md. A promise can't be cancelled.

const { readFileSync } = require("node:fs");
const { Client } = require("weir-client");

/** @type {(name: string, plan: string) => Promise<void>} */
async function main(name, plan) {
  const client = new Client({ timeoutMs: 120_000 });
  for (const [n, line] of plan.trim().split("\n").entries()) {
    const [stream, bytes, then] = line.split(" ");
    const printed = client.append(`${name}:${stream}`, { n, padding: "x".repeat(Number(bytes)) }).then((id) => console.log(`${n} ${id}`));
    if (then === "wait") await printed;
  }
  await client.close();
}

main(process.argv[2], readFileSync(process.argv[3], "utf8"));
