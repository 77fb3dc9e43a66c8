// Reading and following a stream.

import { types } from "node:util";
import { status } from "@grpc/grpc-js";
import { Entry, idBefore, idMessage, idOf, refuseUnknown, whole } from "./entry";
import { Trimmed, WeirError } from "./errors";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";
import type { RangeResponse__Output } from "./generated/weir/v1/RangeResponse";
import { MESSAGE_BYTES_MAX, type Node } from "./node";
import type { Nodes } from "./nodes";
import { responses } from "./responses";

export interface ReadOptions {
  after?: string;
  /** In place of `after`: the entries whose ids have this time or a later one. */
  since?: Date;
  /** Only the entries that contain this text, or that have the field `NAME=VALUE`. */
  where?: string;
  /** Throws `Trimmed` if entries after the reader's position were trimmed. By default the process emits a warning. */
  throwIfTrimmed?: boolean;
  /** Ends the loop. */
  signal?: AbortSignal;
}

export interface RangeOptions extends ReadOptions {
  before?: string;
  /** The newest entry first. */
  reverse?: boolean;
  limit?: number;
}

export async function* read(nodes: Nodes, stream: string, { before, reverse, limit, ...options }: RangeOptions): AsyncGenerator<Entry> {
  const end = before === undefined ? null : idBefore(idMessage(before));
  const request = { ...requestOf(options), streamText: stream, end, reverse, limit: whole("limit", limit), allowEmptyPages: true };
  const isDone = () => limit !== undefined && request.limit === 0;
  const start = (node: Node) => node.streams.range(request, nodes.metadata);
  for await (const response of responses(nodes, { kind: "range", start, isDone, signal: options.signal })) {
    yield* entriesOf(stream, response, options);
    const last = response.examined?.lastId ?? response.entries.at(-1)?.id;
    if (last && reverse) request.end = idBefore(last);
    else if (last) request.after = last;
    if (limit !== undefined) request.limit -= response.entries.length;
  }
}

export async function* follow(nodes: Nodes, stream: string, options: ReadOptions): AsyncGenerator<Entry> {
  const request = { ...requestOf(options), stream };
  const start = (node: Node) => node.streams.tail(request, nodes.metadata);
  for await (const response of responses(nodes, { kind: "follower", start, isDone: () => false, signal: options.signal })) {
    yield* entriesOf(stream, response, options);
    request.after = response.after;
  }
}

/** The fields that the requests of `Range` and `Tail` share. */
function requestOf(options: ReadOptions): { after: EntryId__Output | null; filter: string; messageBytesMax: number } {
  const { after, since, where = "", throwIfTrimmed: _throwIfTrimmed, signal: _signal, ...rest } = options;
  refuseUnknown(rest);
  if (typeof where !== "string") throw new TypeError('where must be text, such as "order=4711"');
  return { after: startOf(after, since), filter: where, messageBytesMax: MESSAGE_BYTES_MAX };
}

function startOf(after?: string, since?: Date): EntryId__Output | null {
  if (since === undefined) return after === undefined ? null : idMessage(after);
  if (after !== undefined) throw new TypeError("give after or since, not both");
  if (!types.isDate(since)) throw new TypeError("since must be a Date");
  return idBefore(idMessage(String(whole("since", since.getTime()))));
}

function entriesOf(stream: string, response: RangeResponse__Output, options: ReadOptions): Entry[] {
  if (options.where && !response.examined) {
    throw new WeirError("the node is too old for `where`", { code: status.UNIMPLEMENTED, reason: "NO_FILTERS" });
  }
  if (response.trimmedId) {
    const trimmed = new Trimmed(stream, idOf(response.trimmedId));
    if (options.throwIfTrimmed) throw trimmed;
    process.emitWarning(trimmed.message, "Trimmed");
  }
  return response.entries.map((entry) => new Entry(entry));
}
