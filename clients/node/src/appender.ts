// Sends appends in batches, so that they are stored once and in order. `docs/internals/design/producers.md` has the design.

import { setTimeout as sleep } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import { AppendCall } from "./append-call";
import { type Append, AppendQueue, type Batch, isAll, type Outcome } from "./append-queue";
import { idOf } from "./entry";
import { Conflict, errorIn, Failure, UnknownOutcome, WeirError } from "./errors";
import type { AppendAllRequest } from "./generated/weir/v1/AppendAllRequest";
import type { AppendAllResponse__Output } from "./generated/weir/v1/AppendAllResponse";
import type { AppendManyResponse__Output } from "./generated/weir/v1/AppendManyResponse";
import type { Field } from "./generated/weir/v1/Field";
import type { Leader } from "./leaders";
import type { Node } from "./node";
import { type Attempt, type Nodes, pauseMs } from "./nodes";
import { LINGER_MS } from "./open-calls";
import { v1 } from "./protos";

/** The most batches under way. All but one for each leader are ahead, are sent again, or are those of `appendAll`. */
const BATCHES_MAX = 32;

/** The tags and lengths of a field in a message. */
const FIELD_BYTES = 8;

/** How the batches of one leader are sent. */
class Lane {
  /** While it is in its first attempt and not ahead, the appends for the next batch gather. */
  newest?: Batch;
  /** Whether a batch is using the open call, or is about to decide whether the next one will. */
  isCallTaken = false;
  call?: AppendCall;
  #linger?: NodeJS.Timeout;

  /** Whether new batches go by the open call. */
  get isLingering(): boolean {
    return this.#linger !== undefined;
  }

  linger(): void {
    this.#linger = this.#linger?.refresh() ?? setTimeout(() => this.isCallTaken || this.endCall(), LINGER_MS).unref();
  }

  endCall(): void {
    clearTimeout(this.#linger);
    this.#linger = undefined;
    this.call?.end();
    this.call = undefined;
  }
}

export class Appender {
  readonly #queue: AppendQueue;
  readonly #lanes = new Map<Leader, Lane>();
  #batchesCount = 0;
  #isSendingDue = false;
  #closing?: Promise<void>;
  #onClosed?: () => void;

  constructor(private readonly nodes: Nodes) {
    this.#queue = new AppendQueue(nodes.timeoutMs, (stream) => nodes.leaderOf(stream));
  }

  append(stream: string, request: Append["request"]): Promise<string[]> {
    if (this.#closing) throw new Error("the client is closed");
    return new Promise((resolve, reject) => {
      const answer = (outcome: Outcome) => (outcome instanceof Failure ? reject(this.#errorOf(outcome, append.request)) : resolve(outcome));
      const append: Append = { stream: String(stream), request, bytes: stream.length + bytesOf(request), answer };
      this.#queue.push(append);
      this.#sendSoon();
    });
  }

  /** Resolves once all appends are answered. */
  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    this.#sendReady();
    return this.#closing;
  }

  #errorOf(failure: Failure, { producer, requestId }: Append["request"]): WeirError {
    // A node looks for the request id before it checks the condition, so no earlier attempt has appended.
    if (failure.error.reason === "LAST_ID_DIFFERS") return new Conflict(`nothing was appended: ${failure.error.message}`, failure.error);
    const error = this.nodes.lastError(failure);
    if (error instanceof UnknownOutcome) Object.assign(error.metadata, { producer, requestId });
    return error;
  }

  /** The appends of this turn of the event loop share a batch. */
  #sendSoon(): void {
    if (!this.#isSendingDue) setImmediate(this.#sendReady);
    this.#isSendingDue = true;
  }

  readonly #sendReady = (): void => {
    this.#isSendingDue = false;
    for (const lane of this.#lanes.values()) {
      if (lane.newest && this.#queue.unblockStreams(lane.newest)) lane.newest = undefined;
    }
    for (const leader of this.#queue.readyLeaders) {
      const lane = this.#lanes.get(leader) ?? new Lane();
      this.#lanes.set(leader, lane);
      if (!lane.newest && this.#batchesCount < BATCHES_MAX) void this.#send(lane, this.#queue.nextBatch(leader));
    }
    if (this.#onClosed && this.#queue.isEmpty) {
      for (const lane of this.#lanes.values()) lane.endCall();
      this.#onClosed();
    }
  };

  async #send(lane: Lane, batch: Batch): Promise<void> {
    this.#batchesCount++;
    while (batch.waiting.length > 0) {
      if (batch.failuresCount > 1) await sleep(Math.min(pauseMs(batch.failuresCount - 2), batch.limitMs));
      const began = performance.now();
      const outcomes = await this.#attempt(lane, batch).catch((cause) => forAll(batch, unexpected(cause)));
      if (batch === lane.newest) lane.newest = undefined;
      this.#queue.takeResults(batch, outcomes, performance.now() - began);
      this.#sendSoon();
    }
    this.#batchesCount--;
  }

  async #attempt(lane: Lane, batch: Batch): Promise<Outcome[]> {
    if (this.#queue.isStale(batch)) return forAll(batch, new Failure(new WeirError("this process was frozen"), false));
    const node = this.nodes.nodeAt(batch.leader);
    const all = batch.requests.find(isAll);
    if (all) return [await this.#byAppendAll(node, all, batch.limitMs)];
    this.#queue.link(batch);
    if (batch.failuresCount > 0) return await this.#byOwnCall(node, batch);
    lane.newest = batch;
    if (lane.isCallTaken) return await this.#byOwnCall(node, batch);
    lane.isCallTaken = true;
    try {
      const outcomes = await (lane.isLingering ? this.#byOpenCall(lane, node, batch) : this.#byOwnCall(node, batch));
      // After a failure, a node may refuse the later appends of the same call.
      if (outcomes.every(Array.isArray)) lane.linger();
      else lane.endCall();
      return outcomes;
    } finally {
      lane.isCallTaken = false;
    }
  }

  async #byAppendAll(node: Node, request: AppendAllRequest, limitMs: number): Promise<Outcome> {
    const response = await this.nodes.once<AppendAllResponse__Output>(node, ({ streams }, ...rest) => streams.appendAll(request, ...rest), limitMs);
    return response instanceof Failure ? response : response.ids.map(idOf);
  }

  /** Such a call has a deadline, before which the node answers for the shards that work. */
  async #byOwnCall(node: Node, batch: Batch): Promise<Outcome[]> {
    const { path, requestSerialize, responseDeserialize } = v1.Streams.service.AppendMany;
    const attempt: Attempt<AppendManyResponse__Output> = ({ streams }, ...rest) =>
      streams.makeUnaryRequest(path, requestSerialize, responseDeserialize, { appends: batch.requests }, ...rest);
    return this.#outcomesOf(batch, node, await this.nodes.once(node, attempt, batch.limitMs));
  }

  /** It has half the time, since the streams beside a stuck one get their results only from the next attempt. */
  async #byOpenCall(lane: Lane, node: Node, batch: Batch): Promise<Outcome[]> {
    if (!lane.call?.isOpenAt(node)) {
      lane.call?.end();
      lane.call = new AppendCall(this.nodes, node);
    }
    const response = lane.call.exchange({ appends: batch.requests }, batch.limitMs / 2);
    return this.#outcomesOf(batch, node, await response.catch((cause) => new Failure(this.nodes.noteFailure(node, cause))));
  }

  #outcomesOf(batch: Batch, node: Node, response: AppendManyResponse__Output | Failure): Outcome[] {
    if (response instanceof Failure) {
      // A node that stops may send results before its refusal, which says nothing about them.
      const mayHideResults = response.error.reason === "STOPPING";
      return forAll(batch, new Failure(response.error, response.mayHaveHappened || mayHideResults));
    }
    this.nodes.noteLeaders(response.leaders);
    return batch.waiting.map((_, at) => {
      const { appended, failure } = response.results[at] ?? {};
      if (appended) return [idOf(appended.id)];
      return new Failure(this.nodes.noteFailure(node, failure ? errorIn(failure) : new WeirError("the node has left an append unanswered")));
    });
  }
}

function forAll(batch: Batch, failure: Failure): Outcome[] {
  return batch.waiting.map(() => failure);
}

/** For an exception of grpc-js that is no status. The callers must not wait for ever. */
function unexpected(cause: unknown): Failure {
  return new Failure(new WeirError(String(cause), { code: status.ABORTED, reason: "INTERRUPTED" }), true);
}

function bytesOf(request: Append["request"]): number {
  const add = (sum: number, { name, value }: Field) => sum + FIELD_BYTES + (name?.length ?? 0) + (value?.length ?? 0);
  const fields = isAll(request) ? request.entries?.flatMap((entry) => entry.fields ?? []) : request.fields;
  return fields?.reduce(add, 0) ?? 0;
}
