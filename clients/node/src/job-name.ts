// How a caller names a job: by its id, or by the request that has appended or scheduled it.

import { idOf, jobIdMessage, refuseUnknown, text } from "./entry";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";

/** The `requestId` and the `producer` of a job's `append` or `schedule`. They name it for as long as the stream remembers them. */
export interface JobRequest {
  requestId: string | number | bigint;
  /** `app` by default. */
  producer?: string | undefined;
}

export type JobName = string | JobRequest;

/** The fields of a message that name a job. */
export type NameFields = { id: EntryId__Output; request?: undefined } | { id?: undefined; request: { producer: string; requestId: string } };

export function requestFields({ requestId, producer = "app", ...rest }: JobRequest): { producer: string; requestId: string } {
  refuseUnknown(rest);
  // Of `null` or an object, `String` would make the same id for all.
  if (!["string", "number", "bigint"].includes(typeof requestId)) throw new TypeError("requestId must be text or a number");
  // Different numbers beyond the safe integers may have the same text.
  if (typeof requestId === "number" && !(Math.abs(requestId) <= Number.MAX_SAFE_INTEGER)) throw new RangeError(`requestId can't be ${requestId}; give it as text`);
  return { producer: text("producer", producer), requestId: text("requestId", String(requestId)) };
}

export function nameFields(name: JobName): NameFields {
  return typeof name === "object" && name !== null ? { request: requestFields(name) } : { id: jobIdMessage(name) };
}

export function shown({ id, request }: NameFields): string {
  return request ? `${request.requestId} of ${request.producer}` : idOf(id);
}
