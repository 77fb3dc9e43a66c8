// Three Redlock libraries count under the same lock of two keys. No increment may be lost.
"use strict";
const assert = require("node:assert");
const Redis = require("ioredis");
const { arguments: args } = require("./outcome.cjs");

const LIBRARIES = [require("redlock4"), require("redlock").default, require("@sesamecare-oss/redlock").Redlock];

async function main() {
  const [port, name, seconds] = args();
  const [client, keys] = [new Redis(port, "127.0.0.1"), [`{${name}}:a`, `{${name}}:b`]];
  const ends = Date.now() + seconds * 1000;
  let rounds = 0;
  const work = async (Redlock) => {
    const redlock = new Redlock([client], { retryCount: 3000, retryDelay: 10, retryJitter: 5 });
    do {
      const lock = await (await redlock.acquire(keys, 30_000)).extend(60_000);
      assert((await client.pttl(keys[1])) > 30_000);
      await client.set(name, Number(await client.get(name)) + 1);
      await redlock.release(lock);
      rounds += 1;
    } while (Date.now() < ends);
  };
  await Promise.all(LIBRARIES.map(work));
  assert.strictEqual(Number(await client.get(name)), rounds);
  assert.strictEqual(await client.exists(keys), 0);
  console.log(`redlock 4, redlock 5, @sesamecare-oss/redlock: ${rounds} locks, as expected`);
  process.exit(0);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
