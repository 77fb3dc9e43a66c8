// What a handler gets, and how its exception settles the delivery.

import { inspect } from "node:util";
import { Entry, refuseUnknown, whole } from "./entry";
import type { Delivery__Output } from "./generated/weir/v1/Delivery";
import type { Settlement } from "./generated/weir/v1/Settlement";

// The limits of a node, which would refuse a whole batch of settlements for one above them.
const DELAY_MS_MAX = 30 * 86_400_000;
const REASON_MAX = 1024;

/** An entry that was delivered to this worker. */
export class Job extends Entry {
  /** The delivery count: 1 the first time. */
  readonly deliveries: number;
  /** Aborted when the entry is no longer this worker's. Stop then: the handler's outcome has no effect. */
  readonly signal: AbortSignal;

  constructor(message: Delivery__Output, signal: AbortSignal) {
    super(message.entry);
    this.deliveries = Number(message.deliveries);
    this.signal = signal;
  }
}

/** Throw it to get the entry again after `delayMs`, instead of the policy's backoff. */
export class Retry extends Error {
  readonly delayMs?: number;

  constructor(reason = "", { delayMs, ...rest }: { delayMs?: number } = {}) {
    super(reason);
    refuseUnknown(rest);
    if (delayMs !== undefined) this.delayMs = Math.min(whole("delayMs", delayMs), DELAY_MS_MAX);
  }
}

/** Throw it to make the entry a dead letter at once. */
export class Reject extends Error {}

export function settlementOf(error: unknown): Settlement {
  if (error instanceof Reject) return { action: "DEAD_LETTER", reason: cut(error.message) };
  if (error instanceof Retry) return { action: "RETRY", reason: cut(error.message), delayMs: error.delayMs };
  return { action: "RETRY", reason: cut(error instanceof Error ? String(error) : inspect(error)) };
}

/** The way through bytes replaces half a surrogate pair, which is no UTF-8. */
function cut(reason: string): string {
  return Buffer.from(reason.slice(0, REASON_MAX)).toString();
}
