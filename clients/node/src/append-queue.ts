// The appends that wait, by stream, and the batches that are made of them. It does no I/O.
//
// A batch holds its streams until it is answered, so it keeps its place if it is sent again. A batch that is *ahead* has freed
// them early. Later appends then name its numbers, and the stream keeps the order.
//
// Each batch is for one leader. A stream changes its leader only while none of its appends is unanswered.

import { Failure, type WeirError } from "./errors";
import { Fifo } from "./fifo";
import type { AppendAllRequest } from "./generated/weir/v1/AppendAllRequest";
import type { AppendRequest } from "./generated/weir/v1/AppendRequest";
import type { Leader } from "./leaders";
import { randomName } from "./random-name";

/** A tenth of the ids that any server remembers of a producer. */
const BATCH_APPENDS = 1000;
const BATCH_BYTES = 256 << 10;

/** The least time for an attempt. A shard without a leader holds up the other streams of its batch for so long. */
const ATTEMPT_MS_MIN = 1000;

/** Half of the time for which a stream remembers numbered ids. With a longer timeout, ids are ordinary ones. */
const NUMBERED_TIMEOUT_MS_MAX = 300_000;

/** The most batches that are ahead. A batch holds its streams for at least this part of the usual time. */
const AHEAD_MAX = 16;

/** The most appends in a batch that goes ahead. Larger batches gain little from it. */
const AHEAD_APPENDS_MAX = 64;

/** How long a batch holds its streams for each of its appends at least, so that batches stay large under load. */
const HOLD_MS_PER_APPEND = 2;

export interface Append {
  stream: string;
  /** Without a request id, it gets a number when it is first sent. */
  request: AppendRequest | AppendAllRequest;
  bytes: number;
  answer(outcome: Outcome): void;
}

/** The ids of the entries, or why there are none. */
export type Outcome = string[] | Failure;

interface Waiting {
  append: Append;
  calledAt: number;
  /** Finite once its stream has stopped making progress, or it is first sent. */
  deadline: number;
  mayHaveHappened: boolean;
}

export class Batch {
  failuresCount = 0;
  // The monotonic clock stands still while the machine sleeps, but the cluster goes on forgetting ids.
  readonly madeOn = Date.now();
  readonly madeAt = performance.now();

  constructor(readonly leader: Leader, public waiting: Waiting[], public attemptMs: number) {}

  get requests(): Append["request"][] {
    return this.waiting.map((it) => it.append.request);
  }

  get streams(): Set<string> {
    return new Set(this.waiting.map((it) => it.append.stream));
  }

  has(stream: string): boolean {
    return this.waiting.some((it) => it.append.stream === stream);
  }

  /** The time for the next attempt. */
  get limitMs(): number {
    const leftMs = Math.min(...this.waiting.map((it) => it.deadline)) - performance.now();
    return Math.min(this.attemptMs, Math.max(leftMs, ATTEMPT_MS_MIN / 4));
  }
}

export class AppendQueue {
  #producer = randomName();
  #lastNumber = 0;
  /** The streams that a batch holds, or whose appends wait. */
  readonly #byStream = new Map<string, Fifo<Waiting>>();
  /** The streams whose next append may be sent, by their leaders. The leader that has waited longest is the first. */
  readonly #ready = new Map<Leader, Fifo<Fifo<Waiting>>>();
  /** The streams whose next append can't follow a batch that is ahead, and waits for its answer. */
  readonly #parked: string[] = [];
  /** Oldest first. */
  readonly #ahead = new Set<Batch>();
  /** How long the last batch without a failure took. */
  #usualMs = 0;

  constructor(private readonly timeoutMs: number, private readonly leaderOf: (stream: string) => Leader) {}

  get isEmpty(): boolean {
    return this.#byStream.size === 0 && this.#ahead.size === 0;
  }

  /** Those for which `nextBatch` has appends. A loop over them meets a leader again if appends are left. */
  get readyLeaders(): Iterable<Leader> {
    return this.#ready.keys();
  }

  push(append: Append): void {
    const known = this.#byStream.get(append.stream);
    const ofStream = known ?? new Fifo();
    ofStream.push({ append, calledAt: performance.now(), deadline: Infinity, mayHaveHappened: false });
    if (known) return;
    this.#byStream.set(append.stream, ofStream);
    this.#free(append.stream);
  }

  /** Frees the streams of an unanswered batch, if it is small and has been under way for a while. Returns whether it has done so. */
  unblockStreams(batch: Batch): boolean {
    const count = batch.waiting.length;
    const isDue = performance.now() - batch.madeAt >= Math.max(this.#usualMs / AHEAD_MAX, HOLD_MS_PER_APPEND * count);
    if (!isDue) return false;
    const isSuited = count <= AHEAD_APPENDS_MAX && batch.requests.every((it) => it.answered !== undefined);
    const hasRoom = this.#ahead.size < AHEAD_MAX && [...this.#ahead].every((it) => it.failuresCount === 0);
    if (!isSuited || !hasRoom) return false;
    // Otherwise a stream that always has an append under way would never move to its new leader.
    if ([...batch.streams].some((stream) => this.leaderOf(stream) !== batch.leader)) return false;
    this.#ahead.add(batch);
    for (const stream of batch.streams) this.#free(stream);
    return true;
  }

  /**
   * Makes the appends of a stream that has unanswered ones in earlier batches each name their predecessor. That includes
   * predecessors in this batch: the earlier batch may be stored between two of its appends. Call it before each attempt.
   */
  link(batch: Batch): void {
    const unanswered = this.#unansweredBefore(batch);
    for (const { append: { stream, request } } of batch.waiting) {
      if (isAll(request)) continue;
      const earlier = unanswered.get(stream);
      request.follows = earlier?.last;
      if (!earlier) continue;
      request.answered = earlier.first - 1;
      earlier.last = Number(request.requestId);
    }
  }

  /** For each stream, the numbers of its appends in the batches that went ahead before `batch`. */
  #unansweredBefore(batch: Batch): Map<string, { first: number; last: number }> {
    const unanswered = new Map<string, { first: number; last: number }>();
    for (const earlier of this.#ahead) {
      if (earlier === batch) break;
      for (const { append: { stream, request } } of earlier.waiting) {
        const number = Number(request.requestId);
        unanswered.set(stream, { first: unanswered.get(stream)?.first ?? number, last: number });
      }
    }
    return unanswered;
  }

  /** Only a single append that this queue numbers can follow an unanswered one. */
  #mustWait({ stream, request }: Append): boolean {
    const canFollow = !isAll(request) && request.requestId === undefined;
    return !canFollow && this.#aheadWith(stream) !== undefined;
  }

  #aheadWith(stream: string): Batch | undefined {
    for (const batch of this.#ahead) if (batch.has(stream)) return batch;
  }

  /** Takes appends of a leader's ready streams, and numbers them. */
  nextBatch(leader: Leader): Batch {
    const ready = this.#ready.get(leader) ?? new Fifo();
    const waiting = this.#takeFrom(ready);
    this.#ready.delete(leader);
    if (ready.first) this.#ready.set(leader, ready);
    const deadline = performance.now() + this.timeoutMs;
    const answered = this.timeoutMs <= NUMBERED_TIMEOUT_MS_MAX ? this.#lastNumber : undefined;
    let bytes = 0;
    for (const it of waiting) {
      it.deadline = Math.min(it.deadline, deadline);
      bytes += it.append.bytes;
      const { request } = it.append;
      if (request.requestId !== undefined) continue;
      request.producer = this.#producer;
      request.requestId = String(++this.#lastNumber);
      request.answered = answered;
    }
    const attemptMs = Math.max(ATTEMPT_MS_MIN, 3 * this.#usualMs) + bytes / 1000;
    return new Batch(leader, waiting, Math.min(attemptMs, this.timeoutMs / 2));
  }

  /** A large append is alone, since a node refuses a message that is too large as a whole. So is one of `appendAll`. */
  #takeFrom(ready: Fifo<Fifo<Waiting>>): Waiting[] {
    const taken: Waiting[] = [];
    let bytes = 0;
    for (let ofStream = ready.first; ofStream; ofStream = ready.first) {
      const countBefore = taken.length;
      for (let it = ofStream.first; it && taken.length < BATCH_APPENDS; it = ofStream.first) {
        it.append.request = asSingle(it.append.request);
        const bytesWithIt = isAll(it.append.request) ? Infinity : bytes + it.append.bytes;
        if (taken.length > 0 && (bytesWithIt > BATCH_BYTES || this.#mustWait(it.append))) break;
        bytes = bytesWithIt;
        taken.push(it);
        ofStream.take();
        // If its condition failed and the answer was lost, its repeat must not meet a later append.
        if (it.append.request.lastId) break;
      }
      if (taken.length === countBefore) break;
      ready.take();
    }
    return taken;
  }

  /** Takes the outcomes of an attempt. The appends that must be sent again stay in the batch. */
  takeResults(batch: Batch, outcomes: Outcome[], tookMs: number): void {
    const freed = batch.streams;
    const stuck = new Map<string, WeirError>();
    for (const [at, it] of batch.waiting.splice(0).entries()) {
      const outcome = outcomes[at] as Outcome;
      if (!(outcome instanceof Failure)) {
        it.append.answer(outcome);
        continue;
      }
      it.mayHaveHappened ||= outcome.mayHaveHappened;
      if (outcome.error.isTemporary && performance.now() < it.deadline && !this.isStale(batch)) {
        batch.waiting.push(it);
        freed.delete(it.append.stream);
        continue;
      }
      if (outcome.error.isTemporary) stuck.set(it.append.stream, outcome.error);
      // The caller may repeat this append, so no later one of its producer may say that it was answered.
      if (it.mayHaveHappened && it.append.request.producer === this.#producer) this.#producer = randomName();
      it.append.answer(new Failure(outcome.error, it.mayHaveHappened));
    }
    const isAhead = this.#ahead.has(batch);
    for (const [stream, error] of stuck) if (!isAhead || this.#parked.includes(stream)) this.#timeOut(stream, error);
    for (const stream of isAhead ? this.#parked.splice(0) : freed) this.#free(stream);
    if (batch.waiting.length === 0) this.#ahead.delete(batch);
    if (outcomes.every(Array.isArray)) this.#usualMs = tookMs;
    batch.failuresCount++;
    batch.attemptMs = Math.max(batch.attemptMs, 2 * tookMs);
  }

  /** Whether the cluster may soon forget the ids of a batch, because this process was frozen. */
  isStale(batch: Batch): boolean {
    return Date.now() - batch.madeOn > Math.max(this.timeoutMs, NUMBERED_TIMEOUT_MS_MAX);
  }

  /** The stream has made no progress, so the time that its appends have waited counts against them. */
  #timeOut(stream: string, cause: WeirError): void {
    const ofStream = this.#byStream.get(stream);
    if (!ofStream) return;
    for (const it of ofStream.all) it.deadline = it.calledAt + this.timeoutMs;
    for (let it = ofStream.first; it && it.deadline <= performance.now(); it = ofStream.first) {
      ofStream.take();
      it.append.answer(new Failure(cause, false));
    }
  }

  #free(stream: string): void {
    const ofStream = this.#byStream.get(stream);
    if (!ofStream?.first) this.#byStream.delete(stream);
    else if (this.#mustWait(ofStream.first.append)) this.#parked.push(stream);
    else this.#readyOf(stream).push(ofStream);
  }

  #readyOf(stream: string): Fifo<Fifo<Waiting>> {
    const earlier = this.#aheadWith(stream);
    const leader = earlier ? earlier.leader : this.leaderOf(stream);
    const ready = this.#ready.get(leader) ?? new Fifo();
    this.#ready.set(leader, ready);
    return ready;
  }
}

export function isAll(request: Append["request"]): request is AppendAllRequest {
  return "entries" in request;
}

/** A request of one entry, in the form that can share a batch. */
function asSingle(request: Append["request"]): Append["request"] {
  if (!isAll(request) || request.entries?.length !== 1) return request;
  const { stream, entries, lastId, producer, requestId, firstWins } = request;
  return { streamText: stream, fields: entries[0]?.fields, lastId, producer, requestId, firstWins };
}
