// The handlers that a worker has begun, and the settlements that they need. It does no I/O, and has no timer.
//
// An entry that comes again only because this worker was too late is not handled again. Its delivery count is above 1 then,
// and not lower than before, whereas a redrive or a seek begins at 1.

import type { Settlement } from "./generated/weir/v1/Settlement";
import type { SettleResult__Output } from "./generated/weir/v1/SettleResult";
import { delayed, type Job, Retry, type RetryRules, settlementOf } from "./job";

const SETTLEMENTS_MAX = 1000;
const UNCONFIRMED_MAX = 10_000;

/** For how long a handled entry is remembered. Later it is handled anew, since an operator may have moved the group back. */
const UNCONFIRMED_FOR_MS = 600_000;

/** For how long a newer delivery may still be on its way here after an extension was refused. */
const NEWER_DELIVERY_WITHIN_MS = 250;

export type Warn = (message: string, cause?: unknown) => void;

interface Delivery {
  token: string;
  count: number;
  rules: RetryRules;
  extendEveryMs: number;
  extendAt: number;
  wasRefused: boolean;
}

/** One call of the handler. */
export interface Run {
  job: Job;
  /** The newest one of its entry. */
  delivery: Delivery;
  timeoutAt: number;
  lost: AbortController;
  isLost: boolean;
}

export type Batch = { run: Run; settlement: Settlement }[];

export class Runs {
  readonly running = new Set<Run>();
  readonly ended: Batch = [];
  /** No extension is due before this. */
  extendAt = Infinity;
  /** No handler times out before this. */
  timeoutAt = Infinity;
  /** The delivery count and the time of each success, by id, until its acknowledgement is confirmed. */
  readonly #unconfirmed = new Map<string, { count: number; at: number }>();

  constructor(private readonly warn: Warn) {}

  get placesCount(): number {
    return this.running.size + this.ended.length;
  }

  /** Returns whether the handler must be called: not if one runs for this entry, or has succeeded. */
  take(run: Run): boolean {
    const { job, delivery } = run;
    const repeats = (earlier: { count: number }) => delivery.count > 1 && delivery.count >= earlier.count;
    const success = this.#unconfirmed.get(job.id);
    this.#unconfirmed.delete(job.id);
    if (success && repeats(success) && performance.now() - success.at < UNCONFIRMED_FOR_MS) {
      this.settle(run, { action: "ACK" });
      return false;
    }
    const isEarlier = (it: Run) => it.job.id === job.id && repeats(it.delivery);
    const earlier = delivery.count > 1 ? [...this.running].find(isEarlier) : undefined;
    if (earlier) {
      // The delivery may have waited for most of its time.
      earlier.delivery = { ...delivery, extendAt: 0 };
      this.extendAt = 0;
      return false;
    }
    this.running.add(run);
    this.extendAt = Math.min(this.extendAt, delivery.extendAt);
    this.timeoutAt = Math.min(this.timeoutAt, run.timeoutAt);
    return true;
  }

  /** Takes the outcome of a handler, unless that was given up before. */
  end(run: Run, outcome: Settlement): void {
    // A handler that was told to stop may have returned early.
    if (this.running.delete(run)) this.settle(run, run.isLost ? { action: "RELEASE" } : outcome);
  }

  settle(run: Run, outcome: Settlement): void {
    const { token, count, rules } = run.delivery;
    this.ended.push({ run, settlement: { token, ...delayed(outcome, count, rules) } });
    if (outcome.action !== "ACK") return;
    if (this.#unconfirmed.size === UNCONFIRMED_MAX) this.#unconfirmed.delete(this.#unconfirmed.keys().next().value ?? "");
    this.#unconfirmed.set(run.job.id, { count, at: performance.now() });
  }

  giveUpLate(now: number, timeoutMs: number): void {
    if (now < this.timeoutAt) return;
    this.timeoutAt = Infinity;
    for (const run of this.running) {
      if (run.timeoutAt <= now) this.#giveUp(run, `the handler has taken longer than ${timeoutMs} ms`, false);
      else this.timeoutAt = Math.min(this.timeoutAt, run.timeoutAt);
    }
  }

  /** For a worker that ends. */
  giveUpAll(): void {
    for (const run of this.running) {
      const { rules } = run.delivery;
      this.#giveUp(run, "the worker has stopped before its handler ended", rules !== null && rules.deliveriesMax !== 1);
    }
  }

  #giveUp(run: Run, why: string, isReleased: boolean): void {
    const error = new Retry(why);
    this.end(run, isReleased ? { action: "RELEASE" } : settlementOf(error));
    this.#lose(run, error);
  }

  #lose(run: Run, error: Error): void {
    this.warn(`entry ${run.job.id}: ${error.message}`);
    run.isLost = true;
    run.lost.abort(error);
  }

  /** The extensions that are due, and the settlements that fit beside them. */
  nextBatch(now: number): Batch {
    const batch: Batch = [];
    if (this.extendAt <= now) {
      this.extendAt = Infinity;
      for (const run of this.running) {
        const { delivery } = run;
        if (delivery.extendAt <= now && batch.length < SETTLEMENTS_MAX) {
          delivery.extendAt = now + delivery.extendEveryMs;
          batch.push({ run, settlement: { token: delivery.token, action: "EXTEND" } });
        }
        this.extendAt = Math.min(this.extendAt, delivery.extendAt);
      }
    }
    return batch.concat(this.ended.splice(0, SETTLEMENTS_MAX - batch.length));
  }

  noteResult({ run, settlement }: Batch[number], result: SettleResult__Output | undefined, now: number): void {
    const { id } = run.job;
    if (result === "SETTLED") {
      if (settlement.action === "ACK") this.#unconfirmed.delete(id);
    } else if (result === "PARKED") {
      this.warn(`entry ${id} will not come again: its group has no policy, or no dead-letter stream`);
    } else if (settlement.action !== "EXTEND") {
      if (!run.isLost) this.warn(`entry ${id} was settled or delivered again meanwhile`);
    } else if (this.running.has(run) && settlement.token === run.delivery.token) {
      this.#noteRefusedExtension(run, now);
    }
  }

  #noteRefusedExtension(run: Run, now: number): void {
    const { delivery } = run;
    if (delivery.wasRefused) {
      delivery.extendAt = Infinity;
      this.#lose(run, new Error("the entry was settled or delivered again"));
    } else {
      delivery.wasRefused = true;
      delivery.extendAt = now + NEWER_DELIVERY_WITHIN_MS;
      this.extendAt = Math.min(this.extendAt, delivery.extendAt);
    }
  }
}
