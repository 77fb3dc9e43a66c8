// What a handler gets, and how its exception settles the delivery.

import { inspect, types } from "node:util";
import { checkedOptions, Entry, refuseUnknown, whole } from "./entry";
import type { Delivery__Output } from "./generated/weir/v1/Delivery";
import type { RetryRules__Output } from "./generated/weir/v1/RetryRules";
import type { Settlement } from "./generated/weir/v1/Settlement";
import { storedJson, valueIn } from "./json";

// The limits of a node, which would refuse a whole batch of settlements for one above them.
const DELAY_MS_MAX = 30 * 86_400_000;
const REASON_MAX = 1024;
const SAVED_BYTES_MAX = 8 << 10;

/** The most causes of an error that go into a reason. */
const CAUSES_MAX = 16;

export type Handler<J extends Job = Job> = (job: J) => unknown;

/** Missing for a group without a policy. */
export type RetryRules = RetryRules__Output | null;

/** The job was `cancelled`, was `taken` by another worker, has `timed_out`, or the worker has `stopped`. */
export type LostBecause = "cancelled" | "taken" | "timed_out" | "stopped";

/** The `reason` of a job's aborted `signal`, and what its `save` then throws. */
export class JobLost extends Error {
  constructor(readonly because: LostBecause, message: string) {
    super(message);
  }
}

/** An entry that was delivered to this worker. */
export class Job extends Entry {
  /** The delivery count: 1 the first time. */
  readonly deliveries: number;
  readonly #lost: Pick<AbortController, "signal">;
  readonly #send: ((value: Buffer) => Promise<void>) | undefined;
  #saved: Buffer | undefined;

  /** Without `send`, a saved value stays in the job. */
  constructor(message: Delivery__Output, lost: AbortSignal | Pick<AbortController, "signal">, send?: (value: Buffer) => Promise<void>) {
    super(message.entry);
    this.deliveries = Number(message.deliveries);
    this.#lost = "signal" in lost ? lost : { signal: lost };
    this.#send = send;
    // A copy, since the bytes are part of a whole response.
    this.#saved = message.saved && Buffer.from(message.saved);
  }

  /** Aborted when the entry is no longer this worker's, as after a cancellation. Stop then: the handler's outcome has no effect. */
  get signal(): AbortSignal {
    // An `AbortController` makes its signal only when that is first read, which takes longer than all else for a job.
    return this.#lost.signal;
  }

  /** Why `signal` is aborted. */
  get lostBecause(): LostBecause | undefined {
    return this.signal.reason instanceof JobLost ? this.signal.reason.because : undefined;
  }

  /** What this delivery or an earlier one has last saved; undefined at first. */
  // biome-ignore lint/suspicious/noExplicitAny: only the handler knows what it has saved.
  get saved(): any {
    return valueIn(this.#saved);
  }

  /**
   * Stores the job's progress, as JSON of up to 8 KiB, and extends the job's time. It returns once the value is on disk, and waits out an
   * outage. The value survives retries and a killed worker, and `state` and `watch` show it. Throws `JobLost` if the job is no longer this worker's.
   */
  save(value: unknown): Promise<void> {
    const saving = this.#save(value);
    // If nobody awaits a save, the loss of its job must not end the process as an unhandled rejection.
    saving.catch((error) => error instanceof JobLost || process.emitWarning(`a save has failed: ${error.message}`, "WeirWarning"));
    return saving;
  }

  async #save(value: unknown): Promise<void> {
    const json = storedJson(value ?? null);
    if (json.length > SAVED_BYTES_MAX) throw new RangeError(`the value has ${json.length} bytes as JSON, and a job can save at most ${SAVED_BYTES_MAX}`);
    await this.#send?.(json);
    this.#saved = json;
  }

  override toJSON(): ReturnType<Entry["toJSON"]> & { deliveries: number } {
    return { ...super.toJSON(), deliveries: this.deliveries };
  }
}

/** Throw it to get the entry again after `delayMs`, instead of the policy's backoff. */
export class Retry extends Error {
  readonly delayMs?: number;

  constructor(reason = "", options: { delayMs?: number } = {}) {
    super(reason);
    if (!(typeof reason === "string" || (reason as unknown) instanceof Error || types.isNativeError(reason))) throw new TypeError('give the reason first, as in new Retry("busy", { delayMs: 60000 })');
    const { delayMs, ...rest } = checkedOptions(options, "{ delayMs: 60000 }");
    refuseUnknown(rest);
    if (delayMs !== undefined) this.delayMs = checkedDelay(delayMs);
  }
}

/** Throw it to make the entry a dead letter at once. */
export class Reject extends Error {}

/** Throw it to get the entry again after `delayMs`, without using up a delivery. */
export class Snooze extends Error {
  readonly delayMs: number;

  constructor({ delayMs }: { delayMs: number }) {
    super("snoozed");
    this.delayMs = checkedDelay(delayMs ?? Number.NaN);
  }
}

function checkedDelay(delayMs: number): number {
  if (delayMs > DELAY_MS_MAX) throw new RangeError("delayMs must be at most 30 days; schedule a new job for a later time");
  return whole("delayMs", delayMs);
}

const GENERATOR_REFUSAL = "a generator is no handler, since nothing would run it; use a plain or an async function";

export function checkHandler(handler: unknown): void {
  if (typeof handler !== "function") throw new TypeError("the handler must be a function");
  if (types.isGeneratorFunction(handler)) throw new TypeError(GENERATOR_REFUSAL);
}

export async function callHandler<Work>(handler: (work: Work) => unknown, work: Work): Promise<unknown> {
  try {
    const result = await handler(work);
    if (types.isGeneratorObject(result)) throw new TypeError(GENERATOR_REFUSAL);
    return result;
  } catch (error) {
    throw unwrapped(error);
  }
}

/**
 * The request for a settlement inside an `AggregateError`; else `error` itself. A `Reject` counts most, then any failure, then a
 * `Retry`, and last a `Snooze`. The reason has what all of them say.
 */
function unwrapped(error: unknown): unknown {
  if (!isAggregate(error)) return error;
  const leaves = leavesOf(error);
  if (leaves.some((it) => it instanceof Reject)) return new Reject(textOf(error));
  if (leaves.some(isFailure)) return error;
  const retries = leaves.filter((it) => it instanceof Retry);
  const delaysMs = ((retries.length > 0 ? retries : leaves) as Retry[]).flatMap((it) => it.delayMs ?? []);
  const delayMs = delaysMs.reduce((longest, it) => Math.max(longest, it), 0);
  return retries.length > 0 ? new Retry(textOf(error), delaysMs.length > 0 ? { delayMs } : {}) : new Snooze({ delayMs });
}

function isAggregate(error: unknown): error is AggregateError {
  return error instanceof AggregateError && error.errors.length > 0;
}

function leavesOf(error: unknown): unknown[] {
  return isAggregate(error) ? error.errors.flatMap(leavesOf) : [error];
}

/** What an error says, with all those that it groups or has as its cause. */
function textOf(error: unknown, causesMax = CAUSES_MAX): string {
  if (!(error instanceof Error)) return inspect(error);
  const own = isFailure(error) && !isAggregate(error) ? String(error) : error.message;
  const inner = [...(isAggregate(error) ? error.errors : []), error.cause].filter((it) => it !== undefined && !(it instanceof Snooze));
  const causes = causesMax > 0 ? inner.map((it) => textOf(it, causesMax - 1)).filter((it) => !own.includes(it)) : [];
  return [own, causes.join("; ")].filter(Boolean).join(": ");
}

/** Whether a handler has thrown something else than a request for a settlement. */
export function isFailure(error: unknown): boolean {
  return !(error instanceof Retry || error instanceof Reject || error instanceof Snooze);
}

export function settlementOf(error: unknown): Settlement {
  if (error instanceof Snooze) return { action: "RELEASE", delayMs: error.delayMs || undefined };
  const reason = cut(textOf(error));
  if (error instanceof Reject) return { action: "DEAD_LETTER", reason };
  return { action: "RETRY", reason, delayMs: error instanceof Retry ? error.delayMs : undefined };
}

/** The way through bytes replaces half a surrogate pair, which is no UTF-8. */
export function cut(reason: string): string {
  return Buffer.from(reason.slice(0, REASON_MAX)).toString();
}
