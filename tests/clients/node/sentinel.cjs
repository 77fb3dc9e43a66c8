// Appends through the Sentinel client of ioredis or node-redis for ever, and prints each id. A failed call ends it.
const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const [library, name, username, password, authority, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const ca = readFileSync(authority);

/** @typedef {(args: string[]) => Promise<unknown>} Call Sends a command. */

/** @returns {Promise<Call>} */
async function ioredis() {
  const Redis = require("ioredis");
  const weir = new Redis({
    name: "mymaster",
    sentinels: nodes,
    username,
    password,
    tls: { ca },
    sentinelUsername: username,
    sentinelPassword: password,
    sentinelTLS: { ca },
    enableTLSForSentinelMode: true,
  });
  weir.on("error", (error) => console.error(String(error)));
  return (args) => weir.call(...args);
}

/** @returns {Promise<Call>} */
async function nodeRedis() {
  const options = { username, password, socket: { tls: true, ca } };
  const weir = require("redis").createSentinel({
    name: "mymaster",
    sentinelRootNodes: nodes,
    sentinelClientOptions: options,
    nodeClientOptions: options,
  });
  weir.on("error", (error) => console.error(String(error)));
  await weir.connect();
  return (args) => weir.sendCommand(false, args);
}

/** @returns {Promise<never>} */
async function main() {
  const call = await { ioredis, "node-redis": nodeRedis }[library]();
  for (let number = 0; ; number++) {
    console.log(await call(["XADD", name, "IDMP", "producer", `${number}`, "*", "number", `${number}`]));
    await sleep(20);
  }
}

main();
