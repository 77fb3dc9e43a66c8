// `JobState`: where a job is in its life, and how it has ended. Results are JSON.

import { idOf } from "./entry";
import { JobFailed, NoOutcome, ResultDropped } from "./errors";
import type { Job__Output } from "./generated/weir/v1/Job";
import type { Settlement } from "./generated/weir/v1/Settlement";
import type { RetryRules } from "./job";
import { storedJson, valueIn } from "./json";

const NAMES = ["scheduled", "waiting", "running", "retrying", "parked", "done", "dead", "cancelled", "unknown"] as const;

export type StateName = (typeof NAMES)[number];

const NAMES_BY_STATE = new Map(NAMES.map((name) => [`JOB_STATE_${name.toUpperCase()}`, name]));

/** The state of one entry in one group. What doesn't apply to the state is empty, 0 or undefined. */
export class JobState {
  /** Empty while the job is scheduled, and for a request id that is unknown. */
  readonly id: string;
  readonly name: StateName;
  /** What holds a waiting job: `resume`, `job`, `consumer`, `rate`, `place` or `turn`. */
  readonly waitsFor: string;
  /** The job of the same key that must end first. */
  readonly blockingId: string | undefined;
  readonly consumer: string;
  readonly deliveries: number;
  /** The time until a retry, or until a scheduled job is due. */
  readonly dueInMs: number;
  /** The job is retrying because its worker has put it off, and not because it has failed. */
  readonly snoozed: boolean;
  /** Why the job is retrying, parked, dead or cancelled. */
  readonly reason: string;
  readonly endedAt: Date | undefined;
  readonly rawResult: Buffer | undefined;
  /** The job is done, but its result was too large or no JSON, or the cluster had no room for it. */
  readonly resultDropped: boolean;
  readonly rawSaved: Buffer | undefined;
  /** The name for `unschedule`. */
  readonly scheduledName: string;

  constructor(job: Job__Output) {
    this.id = job.id ? idOf(job.id) : "";
    this.name = NAMES_BY_STATE.get(job.state) ?? "unknown";
    this.waitsFor = job.waitsFor;
    this.blockingId = job.blockingId ? idOf(job.blockingId) : undefined;
    this.consumer = job.consumer;
    this.deliveries = Number(job.deliveries);
    this.dueInMs = Number(job.dueInMs);
    this.snoozed = job.snoozed;
    this.reason = job.reason;
    this.endedAt = job.endedMs === undefined ? undefined : new Date(Number(job.endedMs));
    this.rawResult = job.result;
    this.resultDropped = job.resultDropped;
    this.rawSaved = job.saved;
    this.scheduledName = job.scheduledName;
  }

  get hasEnded(): boolean {
    return this.name === "done" || this.name === "dead" || this.name === "cancelled";
  }

  /**
   * What the handler has returned. A Redis client's result that is no JSON comes as text. Throws `JobFailed` for a dead or cancelled
   * job, `NoOutcome` for any other that is not done, and `ResultDropped` if the result was not kept.
   */
  get result(): unknown {
    if (this.name !== "done") {
      const message = `job ${this.id} is ${this.name}${this.reason && ": "}${this.reason}`;
      throw this.hasEnded ? new JobFailed(message) : new NoOutcome(message);
    }
    if (this.resultDropped) throw new ResultDropped(this.id);
    return valueIn(this.rawResult);
  }

  /** What a handler has last saved with `job.save`; undefined if none has, and once the job has ended. */
  get saved(): unknown {
    return valueIn(this.rawSaved);
  }

  /** With `saved`, and the `result` of a job that is done, in the place of their bytes. A `bigint` in them becomes text. */
  toJSON(): object {
    const result = this.name === "done" && !this.resultDropped ? this.result : undefined;
    const json = JSON.stringify({ result, saved: this.saved }, (_, it) => (typeof it === "bigint" ? String(it) : it));
    return { ...this, rawResult: undefined, rawSaved: undefined, ...JSON.parse(json) };
  }
}

/** Stands for a result that can't be kept. */
export class Unfit {
  constructor(readonly cause: string) {}
}

/** The acknowledgement of a job whose handler has returned `value`. */
export function acknowledgement(id: string, value: unknown, rules: RetryRules, warn: (message: string) => void): Settlement {
  if (value === undefined || !rules?.resultBytesMax) return { action: "ACK" };
  const result = value instanceof Unfit ? value : encoded(value, rules.resultBytesMax);
  if (!(result instanceof Unfit)) return { action: "ACK", result };
  warn(`job ${id} is done, but its result is dropped: ${result.cause}`);
  return { action: "ACK", resultDropped: true };
}

function encoded(value: unknown, bytesMax: number): Buffer | Unfit {
  try {
    const json = storedJson(value);
    return json.length > bytesMax ? new Unfit(`it has ${json.length} bytes, and the limit is ${bytesMax}`) : json;
  } catch (error) {
    return new Unfit(`it cannot be stored as JSON: ${error}`);
  }
}
