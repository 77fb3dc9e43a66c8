// The handlers that a worker has begun, and the settlements that they need. It does no I/O, and has no timer.
//
// An entry that comes again only because this worker was too late is not handled again. Its delivery count is above 1 then,
// and not lower than before, whereas a redrive or a seek begins at 1.

import type { JobState__Output } from "./generated/weir/v1/JobState";
import type { Settlement } from "./generated/weir/v1/Settlement";
import type { SettleResult__Output } from "./generated/weir/v1/SettleResult";
import { type Job, JobLost, type LostBecause, Retry, type RetryRules, settlementOf } from "./job";

const SETTLEMENTS_MAX = 1000;
/** Every node accepts a message of twice this size. */
const RESULTS_BYTES_MAX = 512 << 10;
const WATCHED_TOKENS_MAX = 10_000;
const UNCONFIRMED_MAX = 10_000;

/** For how long a handled entry is remembered. Later it is handled anew, since an operator may have moved the group back. */
const UNCONFIRMED_FOR_MS = 600_000;

/** For how long a newer delivery may still be on its way here after a token was revoked. */
const NEWER_DELIVERY_WITHIN_MS = 250;

/** A worker that stops has no `Consume` call to tell it of a cancelled job. It learns that by extending so often. */
const DRAINING_EXTENDS_EVERY_MS = 500;

/** A timeout is counted in so many ticks, so that a handler which blocks the event loop costs the others only one. */
export const TIMEOUT_TICKS = 10;

/** The least time for which a handler that runs on after its timeout keeps its key of `orderBy`. */
const KEEPS_KEY_MS = 60_000;

export type Warn = (message: string, cause?: unknown) => void;

interface Delivery {
  token: string;
  count: number;
  rules: RetryRules;
  extendEveryMs: number;
  extendAt: number;
  ackWaitMs: number;
  /** When it arrived, or its last extension was confirmed. */
  extendedAt: number;
  /** Whether an earlier extension was confirmed too late. */
  wasLate: boolean;
  wasRefused: boolean;
}

/** One call of the handler. */
export interface Run {
  job: Job;
  /** The newest one of its entry. */
  delivery: Delivery;
  /** Since its handler was called. */
  ticksCount?: number;
  onTimeout?: () => void;
  lost: AbortController;
  isLost: boolean;
  savesCount: number;
}

interface Save {
  value: Buffer;
  isSent: boolean;
  resolve(): void;
  reject(error: unknown): void;
}

export type Batch = { run: Run; settlement: Settlement }[];

export type States = ReadonlyMap<string, JobState__Output>;

export class Runs {
  readonly running = new Set<Run>();
  readonly ended: Batch = [];
  /** No extension is due before this. */
  extendAt = Infinity;
  /** Those of `running` that have timed out, and keep only their keys. */
  readonly #overdue = new Map<Run, { outcome: Settlement; until: number }>();
  /** The saves without a result. Only the first of a run is under way, so they keep their order. */
  readonly #saves = new Map<Run, Save[]>();
  /** The delivery count, the time and the settlement of each success, by id, until its acknowledgement is confirmed. */
  readonly #unconfirmed = new Map<string, { count: number; at: number; outcome: Settlement }>();

  constructor(private readonly warn: Warn) {}

  get placesCount(): number {
    return this.running.size - this.#overdue.size + this.ended.length;
  }

  get isEmpty(): boolean {
    return this.running.size + this.ended.length === 0;
  }

  /** Returns whether the handler must be called: not if one runs for this entry, or has succeeded. */
  take(run: Run): boolean {
    const { job, delivery } = run;
    const repeats = (earlier: { count: number }) => delivery.count > 1 && delivery.count >= earlier.count;
    const success = this.#unconfirmed.get(job.id);
    this.#unconfirmed.delete(job.id);
    if (success && repeats(success) && performance.now() - success.at < UNCONFIRMED_FOR_MS) {
      this.settle(run, success.outcome);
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
    return true;
  }

  save(run: Run, value: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#saves.set(run, [...(this.#saves.get(run) ?? []), { value, isSent: false, resolve, reject }]);
      if (run.isLost || !this.running.has(run)) this.#refuseSaves(run);
    });
  }

  #refuseSaves(run: Run): void {
    const error = run.lost.signal.reason ?? new JobLost("taken", "the handler has ended; await `save`");
    for (const save of this.#saves.get(run) ?? []) save.reject(error);
    this.#saves.delete(run);
  }

  /** Takes the outcome of a handler, unless that was given up before. */
  end(run: Run, outcome: Settlement): void {
    // A handler that was told to stop may have returned early.
    const own: Settlement = run.isLost ? { action: "RELEASE" } : outcome;
    if (this.running.delete(run)) this.settle(run, this.#overdue.get(run)?.outcome ?? own);
    this.#overdue.delete(run);
  }

  settle(run: Run, outcome: Settlement): void {
    const { token, count } = run.delivery;
    this.ended.push({ run, settlement: { token, ...outcome } });
    if (outcome.action !== "ACK") return;
    if (this.#unconfirmed.size === UNCONFIRMED_MAX) this.#unconfirmed.delete(this.#unconfirmed.keys().next().value ?? "");
    this.#unconfirmed.set(run.job.id, { count, at: performance.now(), outcome });
  }

  /** Gives up the handlers that have taken too long. */
  tick(now: number, timeoutMs: number): void {
    for (const [run, { outcome, until }] of this.#overdue) if (until <= now) this.end(run, outcome);
    for (const run of this.running) {
      // The first tick comes after only a part of its time.
      if (run.ticksCount === undefined || run.ticksCount++ !== TIMEOUT_TICKS) continue;
      const error = new Retry(`the handler has taken longer than ${timeoutMs} ms`);
      const outcome = settlementOf(error);
      if (run.delivery.rules?.isOrdered && !run.isLost) this.#overdue.set(run, { outcome, until: now + Math.max(timeoutMs, KEEPS_KEY_MS) });
      else this.end(run, outcome);
      this.#lose(run, "timed_out", error.message);
      run.onTimeout?.();
    }
  }

  /** For a worker that ends. */
  giveUpAll(): void {
    const error = new Retry("the worker has stopped before its handler ended");
    for (const run of this.running) {
      const { rules } = run.delivery;
      const mayRunAgain = run.ticksCount === undefined || (rules !== null && rules.deliveriesMax !== 1);
      this.end(run, mayRunAgain ? { action: "RELEASE" } : settlementOf(error));
      this.#lose(run, "stopped", error.message);
    }
  }

  /** The queue is gone, and its jobs with it. */
  cancelAll(): void {
    for (const run of this.running) this.#loseToken(run, true);
  }

  #lose(run: Run, because: LostBecause, message: string): void {
    if (because !== "cancelled") this.warn(`entry ${run.job.id}: ${message}`);
    run.isLost = true;
    run.lost.abort(new JobLost(because, message));
    this.#refuseSaves(run);
  }

  /** The extensions that are due, and the saves and settlements that fit beside them. */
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
    let bytes = this.#addSaves(batch);
    let count = 0;
    for (; count < Math.min(this.ended.length, SETTLEMENTS_MAX - batch.length) && bytes < RESULTS_BYTES_MAX; count++) {
      bytes += this.ended[count]?.settlement.result?.length ?? 0;
    }
    return batch.concat(this.ended.splice(0, count));
  }

  /** Returns the size of their values. A save whose token is refused waits, since a newer token may come. */
  #addSaves(batch: Batch): number {
    let bytes = 0;
    for (const [run, [save]] of this.#saves) {
      if (!this.running.has(run)) this.#refuseSaves(run);
      else if (save && !save.isSent && !run.delivery.wasRefused && batch.length < SETTLEMENTS_MAX && bytes < RESULTS_BYTES_MAX) {
        save.isSent = true;
        bytes += save.value.length;
        batch.push({ run, settlement: { token: run.delivery.token, action: "SAVE", saved: save.value, saveNumber: ++run.savesCount } });
      }
    }
    return bytes;
  }

  #noteSave(run: Run, result: SettleResult__Output | undefined): void {
    const [save, ...later] = this.#saves.get(run) ?? [];
    if (!save) return;
    save.isSent = false;
    if (result === "NOT_SAVED") this.warn(`job ${run.job.id} goes on, but its value was not saved: a node is short of memory or disk space`);
    else if (result !== "SETTLED") return;
    save.resolve();
    if (later.length > 0) this.#saves.set(run, later);
    else this.#saves.delete(run);
  }

  beginDraining(now: number): void {
    for (const { delivery, isLost } of this.running) {
      if (isLost) continue;
      delivery.extendEveryMs = Math.min(delivery.extendEveryMs, DRAINING_EXTENDS_EVERY_MS);
      delivery.extendAt = Math.min(delivery.extendAt, now + delivery.extendEveryMs);
      this.extendAt = Math.min(this.extendAt, delivery.extendAt);
    }
  }

  get tokens(): string[] {
    return [...this.running].slice(0, WATCHED_TOKENS_MAX).map((run) => run.delivery.token);
  }

  revoke(tokens: Set<string>, now: number): void {
    for (const run of this.running) {
      if (tokens.has(run.delivery.token) && !run.delivery.wasRefused) this.#awaitNewerDelivery(run.delivery, now);
    }
  }

  /** `states` has those of the jobs whose tokens were refused, by id. */
  noteResult({ run, settlement }: Batch[number], result: SettleResult__Output | undefined, states: States, now: number): void {
    const { delivery } = run;
    const { id } = run.job;
    const isExtension = settlement.action === "EXTEND" || settlement.action === "SAVE";
    if (settlement.action === "SAVE") this.#noteSave(run, result);
    if (result === "SETTLED" || result === "NOT_SAVED") {
      if (settlement.action === "ACK") this.#unconfirmed.delete(id);
      if (isExtension) Object.assign(delivery, { wasLate: mayHaveTimedOut(delivery, now), extendedAt: now });
    } else if (result === "PARKED") {
      this.warn(`entry ${id} will not come again: its group has no policy, or no dead-letter stream`);
    } else if (!isExtension) {
      if (!run.isLost && !isCancelled(delivery, states.get(id), now)) this.warn(`entry ${id} was settled or delivered again meanwhile`);
    } else if (this.running.has(run) && settlement.token === delivery.token) {
      if (!delivery.wasRefused) this.#awaitNewerDelivery(delivery, now);
      else if (settlement.action === "EXTEND") this.#loseToken(run, isCancelled(delivery, states.get(id), now));
    }
  }

  #awaitNewerDelivery(delivery: Delivery, now: number): void {
    delivery.wasRefused = true;
    delivery.extendAt = now + NEWER_DELIVERY_WITHIN_MS;
    this.extendAt = Math.min(this.extendAt, delivery.extendAt);
  }

  #loseToken(run: Run, wasCancelled: boolean): void {
    // Under `orderBy`, a cancelled job keeps its key for as long as it is extended.
    if (!run.delivery.rules?.isOrdered) run.delivery.extendAt = Infinity;
    if (run.isLost) return;
    if (wasCancelled) this.#lose(run, "cancelled", "the job was cancelled");
    else this.#lose(run, "taken", "the entry was settled or delivered again");
  }
}

function mayHaveTimedOut({ wasLate, extendedAt, ackWaitMs }: Delivery, now: number): boolean {
  return wasLate || now - extendedAt >= ackWaitMs;
}

/** Judges an invalid token by the state of its job, which is undefined if it could not be read. */
function isCancelled(delivery: Delivery, state: JobState__Output | undefined, now: number): boolean {
  // Without outcomes, any job that has ended is unknown. Within `ackWaitMs` no other worker can have finished it, so it was cancelled.
  return state === "JOB_STATE_CANCELLED" || (state === "JOB_STATE_UNKNOWN" && !mayHaveTimedOut(delivery, now));
}
