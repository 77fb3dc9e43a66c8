// Socket.IO's connection state recovery: the adapter keeps the session of a lost client in a string.
"use strict";
const assert = require("node:assert");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { createAdapter } = require("@socket.io/redis-streams-adapter");
const { createClient } = require("redis");
const { Server } = require("socket.io");
const { io: connect } = require("socket.io-client");
const { arguments: args } = require("./outcome.cjs");

async function main() {
  const [port, name, seconds] = args();
  const client = await createClient({ url: `redis://127.0.0.1:${port}` }).connect();
  const adapter = createAdapter(client, { streamName: name, channelPrefix: name, blockTimeInMs: 200 });
  const http = createServer().listen(0, "127.0.0.1");
  const io = new Server(http, { adapter, connectionStateRecovery: {} });
  await once(http, "listening");
  const socket = connect(`http://127.0.0.1:${http.address().port}`, { reconnection: false, transports: ["websocket"] });
  await once(socket, "connect");
  io.emit("first");
  await once(socket, "first");
  let rounds = 0;
  for (const ends = Date.now() + seconds * 1000; Date.now() < ends; rounds += 1) {
    const lost = once(io.sockets.sockets.get(socket.id), "disconnect");
    socket.io.engine.close();
    await lost;
    io.emit("missed", rounds);
    const [[missed]] = await Promise.all([once(socket, "missed"), once(socket.connect(), "connect")]);
    assert(socket.recovered);
    assert.strictEqual(missed, rounds);
  }
  console.log(`session recovery: ${rounds} reconnections, as expected`);
  process.exit(0);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
