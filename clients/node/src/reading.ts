// Reading and following a stream.

import { types } from "node:util";
import { checkedOptions, checkFlags, text, bytesOf, Entry, idBefore, idMessage, idOf, refuseUnknown, whole } from "./entry";
import { PositionLost, Trimmed } from "./errors";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";
import type { RangeResponse__Output } from "./generated/weir/v1/RangeResponse";
import type { TailResponse__Output } from "./generated/weir/v1/TailResponse";
import { MESSAGE_BYTES_MAX, type Node } from "./node";
import type { Nodes } from "./nodes";
import { responses } from "./responses";
import { HEARTBEAT_MS, Silence } from "./silence";

/** `"NAME"` for a field with any value, and `"NAME=VALUE"` or `{ NAME: value }` for exactly that field. */
export type FieldFilter = string | Readonly<Record<string, unknown>>;

export type StoredAs = (name: string, value: unknown) => Uint8Array;

export interface ReadOptions {
  after?: string | undefined;
  /** In place of `after`: the entries whose ids have this time or a later one. */
  since?: Date | undefined;
  /** Only the entries that contain this text, or that have the field `NAME=VALUE`. */
  where?: string | undefined;
  /** Only the entries with this field. */
  having?: FieldFilter | undefined;
  /** Throws `Trimmed` if entries after the reader's position were trimmed. On by default if `after` is an id other than 0. Otherwise the process emits a warning. */
  throwIfTrimmed?: boolean | undefined;
  /**
   * Throws `PositionLost` if the stream is deleted, expires or is restored to an earlier state. So does `until`. On by default if `after` is
   * an id other than 0. Otherwise a follower emits a warning.
   */
  throwIfLost?: boolean | undefined;
  /** Ends the loop. */
  signal?: AbortSignal | undefined;
}

export interface RangeOptions extends ReadOptions {
  before?: string | undefined;
  /** The newest entry first. */
  reverse?: boolean | undefined;
  limit?: number | undefined;
  /** Leaves out the entries that are appended once the loop has begun. */
  endAtLast?: boolean | undefined;
}

export interface FollowOptions extends ReadOptions {
  /** Ends the loop after the first entry with this field. `"done"` ends it at any value but `false`, `0`, `no`, `null` and `none`. */
  until?: FieldFilter | undefined;
  /** Called once the loop has received all entries that existed at its start. */
  onCaughtUp?: (() => unknown) | undefined;
  /** Called with each id up to which the loop has received all matches. */
  onProgress?: ((id: string) => unknown) | undefined;
}

export async function* read(nodes: Nodes, stream: string, all: RangeOptions): AsyncGenerator<Entry> {
  const { before, reverse, limit, endAtLast, throwIfLost, ...options } = checkedOptions(all, "{ limit: 10 }");
  checkFlags({ reverse: reverse ?? false, endAtLast: endAtLast ?? false });
  const reportPositionLost = throwIfLost ?? resumes(options);
  const end = before === undefined ? null : idBefore(idMessage(before));
  const request = { ...requestOf(options), streamText: stream, end, reverse, limit: whole("limit", limit), endAtLast, allowEmptyPages: true };
  const isDone = () => limit !== undefined && request.limit === 0;
  const start = (node: Node) => node.streams.range({ ...request, reportPositionLost }, nodes.metadataFor(node));
  for await (const response of responses(nodes, { kind: "range", start, isDone, signal: options.signal })) {
    if (response.positionLost) throw new PositionLost(stream, idOf(request.after), idOf(response.positionLost.lastId));
    for (const entry of entriesOf(stream, response, options)) yield entry;
    if (response.end && !reverse) request.end = response.end;
    const last = response.examined?.lastId ?? response.entries.at(-1)?.id;
    if (last && reverse) request.end = idBefore(last);
    else if (last) request.after = last;
    if (limit !== undefined) request.limit -= response.entries.length;
  }
}

export async function* follow(nodes: Nodes, stream: string, all: FollowOptions): AsyncGenerator<Entry> {
  const { until, throwIfLost, onCaughtUp, onProgress, ...options } = checkedOptions(all, '{ after: "0" }');
  const request = { ...requestOf(options), stream, until: until === undefined ? "" : fieldText("until", until), reportCaughtUp: onCaughtUp !== undefined };
  const start = (node: Node) => node.streams.tail({ ...request, heartbeatMs: HEARTBEAT_MS }, nodes.metadataFor(node));
  const silence = new Silence();
  const watch = silence.watch.bind(silence)<TailResponse__Output>;
  let hasEnded = false;
  for await (const response of responses(nodes, { kind: "follower", start, watch, isDone: () => hasEnded, signal: options.signal })) {
    if (response.positionLost) {
      const lost = new PositionLost(stream, idOf(request.after), idOf(response.positionLost.lastId));
      // A reader that waits for an end would wait for ever.
      if ((throwIfLost ?? resumes(options)) || until) throw lost;
      process.emitWarning(lost.message, "PositionLost");
    }
    for (const entry of entriesOf(stream, response, options)) yield entry;
    if (onProgress && idOf(response.after) !== idOf(request.after)) await onProgress(idOf(response.after));
    request.after = response.after;
    hasEnded = response.ended;
    if (response.caughtUp) {
      request.reportCaughtUp = false;
      await onCaughtUp?.();
    }
  }
}

/** The fields that the requests of `Range` and `Tail` share. */
function requestOf(options: ReadOptions): { after: EntryId__Output | null; filter: string; having: string; messageBytesMax: number } {
  const { after, since, where, having, throwIfTrimmed: _throwIfTrimmed, signal: _signal, ...rest } = options;
  refuseUnknown(rest);
  return { ...selectionOf({ after, since, where, having }), messageBytesMax: MESSAGE_BYTES_MAX };
}

/** The fields by which a request selects entries. */
export function selectionOf({ after, since, where, having }: ReadOptions): { after: EntryId__Output | null; filter: string; having: string } {
  return { after: startOf(after, since), filter: where === undefined ? "" : text("where", where), having: having === undefined ? "" : fieldText("having", having) };
}

export function fieldText(option: string, field: FieldFilter, storedAs: StoredAs = bytesOf): string {
  if (typeof field !== "object" || field === null) return text(option, field);
  const pairs = Object.entries(field);
  const [name = "", value] = pairs[0] ?? [];
  if (Array.isArray(field) || pairs.length !== 1 || name.includes("=") || value === null || value === undefined) {
    throw new TypeError(`${option} takes one field, such as { done: true }; its name can't have "=", and its value can't be null`);
  }
  return `${name}=${new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(storedAs(name, value))}`;
}

function startOf(after?: string, since?: Date): EntryId__Output | null {
  if (since === undefined) return after === undefined ? null : idMessage(after);
  if (after !== undefined) throw new TypeError("give after or since, not both");
  if (!types.isDate(since)) throw new TypeError("since must be a Date");
  return idBefore(idMessage(String(whole("since", since.getTime()))));
}

/** Whether a reader resumes after an id. It must then miss nothing, so by default a gap is an error. */
function resumes({ after }: ReadOptions): boolean {
  return after !== undefined && idOf(idMessage(after)) !== "0-0";
}

function entriesOf(stream: string, response: Omit<RangeResponse__Output, "end">, options: ReadOptions): Entry[] {
  if (response.trimmedId) {
    const trimmed = new Trimmed(stream, idOf(response.trimmedId));
    if (options.throwIfTrimmed ?? resumes(options)) throw trimmed;
    process.emitWarning(trimmed.message, "Trimmed");
  }
  return response.entries.map((entry) => new Entry(entry));
}
