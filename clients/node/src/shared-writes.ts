// Lets concurrent calls of `schedule`, `unschedule` and `cancel` share batches to their leaders.
// `docs/internals/design/leaders.md` has the design.
//
// Only one *run* of a name is under way: its next writes that are repeated alike. A batch is tried once. A write that it leaves
// without a result *goes alone*: it gets a call of its own, with the usual retries.

import { BATCH_COUNT_MAX, Batcher } from "./batcher";
import type { CallMany } from "./call-many";
import { errorIn, Failure, WeirError } from "./errors";
import { Fifo } from "./fifo";
import { expired } from "./gate";
import type { Write } from "./generated/weir/v1/Write";
import type { WriteResult__Output } from "./generated/weir/v1/WriteResult";
import type { Leader } from "./leaders";
import type { Attempt, Nodes, Repeatable } from "./nodes";

/** A batch takes no more writes once it has this many bytes. */
const BATCH_BYTES = 128 << 10;

export interface SmallWrite<T> {
  stream: string;
  /** What it changes within the stream. Writes with the same name keep their order. */
  name: string;
  message: Write;
  /** The size of its fields or its reason. */
  bytes: number;
  responseIn(result: WriteResult__Output): T | null | undefined;
  /** Its own call. */
  attempt: Attempt<T>;
  repeatable: Repeatable<T>;
}

interface Waiting<T = unknown> {
  write: SmallWrite<T>;
  /** From when its timeout counts: its call, or the last answer to another write while it waited. */
  since: number;
  resolve(response: T): void;
  reject(error: unknown): void;
}

/** The writes of one name that have yet to be sent. */
interface Line {
  key: string;
  waiting: Fifo<Waiting>;
}

/** What a batch has done with a write. One that it has `left` may go alone. */
type Tried = { waiting: Waiting } & ({ is: "answered"; response: unknown } | { is: "failed" | "left"; failure: Failure });

export class SharedWrites {
  /** Each of these is in a batcher, or has a run under way. */
  readonly #lines = new Map<string, Line>();
  // The two kinds have batches of their own, since only the second must wait for a slow node.
  readonly #repeatable = new Batcher<Line>((leader, lines) => this.#send(leader, lines, true));
  readonly #others = new Batcher<Line>((leader, lines) => this.#send(leader, lines, false));
  #answeredAt = 0;
  #onIdle: (() => void)[] = [];

  constructor(private readonly nodes: Nodes, private readonly callMany: CallMany) {}

  write<T>(write: SmallWrite<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      // A write whose request can't be encoded must fail only itself.
      if (typeof write.stream !== "string") return resolve(this.nodes.call(write.attempt, write.repeatable));
      const key = `${write.stream.length} ${write.stream}${write.name}`;
      const earlier = this.#lines.get(key);
      const line = earlier ?? { key, waiting: new Fifo() };
      line.waiting.push({ write, since: performance.now(), resolve, reject } as Waiting);
      this.#lines.set(key, line);
      if (!earlier) this.#sendNextOf(line);
    });
  }

  /** Resolves once all writes are answered. */
  async untilDone(): Promise<void> {
    if (this.#lines.size > 0) await new Promise<void>((resolve) => this.#onIdle.push(resolve));
  }

  #sendNextOf(line: Line): void {
    const next = line.waiting.first?.write;
    if (next) (next.repeatable ? this.#repeatable : this.#others).push(this.nodes.leaderOf(next.stream), line);
    else this.#lines.delete(line.key);
    if (this.#lines.size === 0) for (const resolve of this.#onIdle.splice(0)) resolve();
  }

  /** A batch for a shard without a leader may take the whole timeout, and must not stop the others meanwhile. */
  #send(leader: Leader, lines: Fifo<Line>, isRepeatable: boolean): Promise<void> {
    const runs = this.#takeRuns(lines, isRepeatable);
    return new Promise((freePlace) => {
      const timer = setTimeout(freePlace, this.nodes.firstAttemptMs);
      void this.#sendRuns(leader, runs, isRepeatable).then(() => freePlace(void clearTimeout(timer)));
    });
  }

  /** Fails the writes whose timeout has passed. */
  #takeRuns(lines: Fifo<Line>, isRepeatable: boolean): Map<Line, Waiting[]> {
    const runs = new Map<Line, Waiting[]>();
    const now = performance.now();
    let count = 0;
    let bytes = 0;
    const hasRoom = () => count < BATCH_COUNT_MAX && bytes < BATCH_BYTES;
    while (lines.first && hasRoom()) {
      const line = lines.take() as Line;
      const run: Waiting[] = [];
      runs.set(line, run);
      while (line.waiting.first && Boolean(line.waiting.first.write.repeatable) === isRepeatable && hasRoom()) {
        const next = line.waiting.take() as Waiting;
        next.since = Math.max(next.since, this.#answeredAt);
        if (next.since + this.nodes.timeoutMs <= now) {
          next.reject(expired());
          continue;
        }
        run.push(next);
        count++;
        bytes += line.key.length + next.write.bytes;
      }
    }
    return runs;
  }

  async #sendRuns(leader: Leader, runs: Map<Line, Waiting[]>, isRepeatable: boolean): Promise<void> {
    const sentAt = performance.now();
    const tried = await this.#tryOnce(leader, [...runs.values()].flat(), isRepeatable);
    let at = 0;
    for (const [line, { length }] of runs) {
      const run = tried.slice(at, at + length);
      at += length;
      // A write fails if a later one of its run has a result, since repeating it would change their order.
      const left = run.splice(run.map((it) => it.is !== "left").lastIndexOf(true) + 1);
      for (const it of run) this.#finish(it);
      if (left.length === 0) this.#sendNextOf(line);
      else void this.#sendAlone(left, sentAt).then(() => this.#sendNextOf(line));
    }
  }

  async #tryOnce(leader: Leader, all: Waiting[], isRepeatable: boolean): Promise<Tried[]> {
    if (all.length === 0) return [];
    const node = this.nodes.nodeAt(leader);
    const batch = { writes: all.map((it) => it.write.message) };
    const answer = await (isRepeatable ? this.callMany.repeatably(node, batch) : this.callMany.withoutRepeat(node, batch));
    return all.map((waiting, at): Tried => {
      if (answer instanceof Failure) return { waiting, failure: answer, is: answer.mayHaveHappened && !isRepeatable ? "failed" : "left" };
      const result = answer.writes[at];
      const response = result && waiting.write.responseIn(result);
      if (response) return { waiting, is: "answered", response };
      const error = result?.failure ? errorIn(result.failure) : new WeirError("the node has left a write unanswered");
      const failure = new Failure(this.nodes.noteFailure(node, error));
      return { waiting, failure, is: !error.isTemporary || (failure.mayHaveHappened && !isRepeatable) ? "failed" : "left" };
    });
  }

  #finish(tried: Tried): void {
    if (tried.is === "answered" || !tried.failure.error.isTemporary) this.#answeredAt = performance.now();
    if (tried.is === "answered") tried.waiting.resolve(tried.response);
    else tried.waiting.reject(this.nodes.lastError(tried.failure));
  }

  async #sendAlone(left: Tried[], sentAt: number): Promise<void> {
    for (const { waiting, failure } of left.filter((it) => it.is !== "answered")) {
      const { attempt, repeatable, stream } = waiting.write;
      try {
        waiting.resolve(await this.nodes.callAgain(attempt, repeatable, stream, { failure, sentAt, since: waiting.since }));
        this.#answeredAt = performance.now();
      } catch (error) {
        waiting.reject(error);
      }
    }
  }
}
