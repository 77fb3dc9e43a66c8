// The errors of a call, and what they say about repeating it.

import { Metadata, type ServiceError, status } from "@grpc/grpc-js";
import type { Entry } from "./entry";
import type { Failure__Output } from "./generated/weir/v1/Failure";
import { details, type ErrorInfo } from "./protos";

const NO_ANSWER = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED];
// Without Weir's reason, a status comes from the connection or a proxy, and is an outage. But no waiting mends a 401, 403 or 404.
const LASTING = [status.UNAUTHENTICATED, status.PERMISSION_DENIED, status.UNIMPLEMENTED];

/** A call has failed. Unless this is an `UnknownOutcome`, it has changed nothing. */
export class WeirError extends Error {
  readonly code: status;
  /** Such as `BACKLOG_FULL`; empty if no node has answered. */
  readonly reason: string;
  readonly metadata: Record<string, string>;

  constructor(message: string, info: Partial<ErrorInfo & { code: status }> = {}) {
    super(message);
    this.name = new.target.name;
    this.code = info.code ?? status.UNAVAILABLE;
    this.reason = info.reason ?? "";
    this.metadata = { ...info.metadata };
  }

  /** Whether another node, or a later attempt, may succeed. */
  get isTemporary(): boolean {
    const isBroken = this.reason === "" && !LASTING.includes(this.code);
    return NO_ANSWER.includes(this.code) || isBroken || this.reason === "OVERLOADED";
  }
}

/** No node has served the call within the client's timeout. */
export class Unavailable extends WeirError {}

/** The write may have happened, or may still happen. */
export class UnknownOutcome extends WeirError {}

/** The stream's last id is not the `lastId` of the append, so nothing was appended. */
export class Conflict extends WeirError {
  /** The id that the stream had instead. */
  readonly lastId = String(this.metadata.last_id);
  /** After `appendMulti`: the first stream whose condition has failed. */
  readonly stream: string | undefined = this.metadata.stream;
}

/** A followed stream was deleted, has expired, or was restored to a state before the reader's position. */
export class PositionLost extends WeirError {
  /** `lastId` is the stream's last id now; "0-0" if it is gone. */
  constructor(stream: string, position: string, readonly lastId: string) {
    const cause = lastId === "0-0" ? "was deleted or has expired" : `now ends at ${lastId}, as after a restore`;
    super(`${stream} ${cause}, but its follower is at ${position}`, { code: status.OUT_OF_RANGE, reason: "POSITION_LOST" });
  }
}

/** Trims or retention have removed entries that a read had yet to return. */
export class Trimmed extends WeirError {
  /** `trimmedId` is the greatest id that they have removed. */
  constructor(stream: string, readonly trimmedId: string) {
    super(`entries of ${stream} up to ${trimmedId} were trimmed before they were read`, { code: status.OUT_OF_RANGE, reason: "TRIMMED" });
  }
}

/** A job has no outcome: it is unknown or has not ended, or its group keeps no outcomes. */
export class NoOutcome extends WeirError {
  constructor(message: string) {
    super(message, { code: status.FAILED_PRECONDITION, reason: "NO_OUTCOME" });
  }
}

/** A job is done, but its result was not kept. */
export class ResultDropped extends WeirError {
  constructor(id: string) {
    const cause = "it was over 8 KiB or no JSON, as the worker's log says, or the cluster had no room for it";
    super(`job ${id} is done, but its result was dropped: ${cause}`, { code: status.FAILED_PRECONDITION, reason: "RESULT_DROPPED" });
  }
}

/** A redrive has left `kept` dead letters where they are. It has given the `redriven` others back to their group. */
export class LettersKept extends WeirError {
  constructor(
    readonly redriven: number,
    readonly kept: number,
    addMissing: boolean,
  ) {
    const cause = addMissing
      ? "the group has no room for them, or they have no fields; try again when it has fewer waiting jobs"
      : "their entries no longer exist; `addMissing: true` appends those anew";
    super(`${redriven} dead letters were redriven, but ${kept} stay, because ${cause}`, { code: status.FAILED_PRECONDITION, reason: "LETTERS_KEPT" });
  }
}

/** A job has no result, because it is dead or was cancelled. */
export class JobFailed extends WeirError {
  constructor(message: string) {
    super(message, { code: status.FAILED_PRECONDITION, reason: "JOB_FAILED" });
  }
}

/** A job has not ended within the timeout of a wait. */
export class WaitTimeout extends WeirError {
  constructor(id: string, timeoutMs: number) {
    super(`job ${id} has not ended within ${timeoutMs} ms`, { code: status.DEADLINE_EXCEEDED, reason: "WAIT_TIMEOUT" });
  }
}

/** Data for a typed stream would not read back equal, or an entry doesn't fit the schema. */
export class InvalidPayload extends TypeError {
  override name = "InvalidPayload";

  /** A read can go on after `entryId`. `entry` is the one that doesn't fit, with its fields. */
  constructor(message: string, readonly entryId?: string, readonly entry?: Entry) {
    super(message);
  }
}

/** The error of an attempt, and whether its write may have taken effect. */
export class Failure {
  readonly mayHaveHappened: boolean;

  constructor(readonly error: WeirError, mayHaveHappened?: boolean) {
    const { outcome } = error.metadata;
    this.mayHaveHappened = mayHaveHappened ?? (outcome === undefined ? error.isTemporary : outcome !== "NONE");
  }
}

/** Converts the status of a call, and throws anything else. */
export function errorOf(failure: unknown): WeirError {
  if (failure instanceof WeirError) return failure;
  const { code, metadata, details: message } = failure as Partial<ServiceError>;
  if (!(metadata instanceof Metadata)) throw failure;
  const [trailer] = metadata.get("grpc-status-details-bin");
  const all = Buffer.isBuffer(trailer) ? details.Status.deserialize(trailer).details : [];
  const info = all.find((detail) => detail.type.endsWith("/google.rpc.ErrorInfo"));
  return new WeirError(message ?? "", { code, ...(info && details.ErrorInfo.deserialize(info.value)) });
}

/** The error of one append or read among those of a call. */
export function errorIn(failure: Failure__Output): WeirError {
  return new WeirError(failure.message || failure.reason, failure);
}

