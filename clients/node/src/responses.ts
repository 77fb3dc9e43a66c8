// The responses of a streaming call, from whichever node serves.

import { setTimeout as sleep } from "node:timers/promises";
import type { ClientReadableStream } from "@grpc/grpc-js";
import { onAbort } from "./abort";
import { TIMER_MS_MAX } from "./alarm";
import { Failure, WeirError } from "./errors";
import type { Node } from "./node";
import { type Nodes, pauseMs } from "./nodes";

export interface Read<T> {
  /** A follower may idle for ever once its call has begun. */
  kind: "range" | "follower";
  /** After a failure, it must go on behind the last response. */
  start(node: Node): ClientReadableStream<T>;
  /** Gets each call with its responses, and may end them early. */
  watch?(call: ClientReadableStream<T>, responses: AsyncIterable<T>): AsyncIterable<T>;
  isDone(): boolean;
  /** Ends the responses. */
  signal?: AbortSignal;
}

interface Begun<T> {
  node: Node;
  first: IteratorResult<T>;
  rest: AsyncGenerator<T>;
}

export async function* responses<T>(nodes: Nodes, read: Read<T>): AsyncGenerator<T> {
  for (;;) {
    const begun = await nodes.gates[read.kind].inTurn((deadline) => begin(nodes, read, deadline));
    if (!begun || begun.first.done) return;
    try {
      yield begun.first.value;
      return yield* begun.rest;
    } catch (failure) {
      await pauseAfter(nodes, read, begun.node, failure, Infinity, 0);
    } finally {
      await begun.rest.return(undefined);
    }
  }
}

/** Finds a node that sends a first response. */
async function begin<T>(nodes: Nodes, read: Read<T>, deadline: number): Promise<Begun<T> | undefined> {
  for (let failures = 0; !read.isDone() && !read.signal?.aborted; failures++) {
    const node = nodes.current;
    const rest = responsesAt(nodes, node, read, deadline);
    try {
      return { node, first: await rest.next(), rest };
    } catch (failure) {
      await pauseAfter(nodes, read, node, failure, deadline, failures);
    }
  }
}

async function pauseAfter<T>(nodes: Nodes, read: Read<T>, node: Node, failure: unknown, deadline: number, failures: number): Promise<void> {
  if (read.signal?.aborted) return;
  const error = nodes.noteFailure(node, failure);
  const pause = pauseMs(failures);
  if (!error.isTemporary || performance.now() + pause >= deadline) throw nodes.lastError(new Failure(error, false));
  await sleep(pause);
}

async function* responsesAt<T>(nodes: Nodes, node: Node, read: Read<T>, deadline: number): AsyncGenerator<T> {
  const connection = await nodes.reserve(node, deadline - performance.now());
  let timer: NodeJS.Timeout | undefined;
  try {
    if (read.signal?.aborted) return;
    const call = nodes.watch(node, read.start(connection.stubs));
    const cancelAfter = (ms: number) => setTimeout(() => call.cancel(), Math.min(Math.max(Math.ceil(ms), 1), TIMER_MS_MAX));
    timer = cancelAfter(deadline - performance.now());
    if (read.kind === "follower") call.once("metadata", () => clearTimeout(timer));
    const all = cancelledAtEnd(call, read.signal);
    for await (const response of read.watch?.(call, all) ?? all) {
      clearTimeout(timer);
      yield response;
      if (read.kind === "range") timer = cancelAfter(nodes.timeoutMs);
    }
    // A proxy may end a call without an error. A follower must then go on with another.
    if (read.kind === "follower" && !read.isDone()) throw new WeirError("the node has ended the call");
  } finally {
    clearTimeout(timer);
    connection.openCallsCount--;
  }
}

/** Leaving a loop over a call would leave the call open at its node. */
export async function* cancelledAtEnd<T>(call: ClientReadableStream<T>, signal?: AbortSignal): AsyncGenerator<T> {
  // Cancelling emits an error when the loop no longer listens.
  call.on("error", () => {});
  const ignoreSignal = signal && onAbort(signal, () => call.cancel());
  try {
    yield* call;
  } finally {
    ignoreSignal?.();
    call.cancel();
  }
}
