// The calls that list and expire streams, and that issue access tokens for them.

import { idOf, refuseUnknown, whole } from "./entry";
import type { IssueTokenResponse__Output } from "./generated/weir/v1/IssueTokenResponse";
import type { ListStreamsResponse__Output } from "./generated/weir/v1/ListStreamsResponse";
import type { Nodes } from "./nodes";
import { pages } from "./pages";

/** A stream in the list of streams. */
export interface StreamStatus {
  name: string;
  length: number;
  lastId: string;
}

/** One of `stream` and `prefix`, and at least one of `read` and `append`. */
export interface TokenOptions {
  stream?: string | undefined;
  prefix?: string | undefined;
  read?: boolean | undefined;
  append?: boolean | undefined;
  /** Names the holder, who has idempotency keys and a limit of open requests of their own. */
  subject?: string | undefined;
  /** 15 minutes by default, and 24 hours at most. */
  ttlMs?: number | undefined;
}

export async function* listStreams(nodes: Nodes, prefix: string): AsyncGenerator<StreamStatus> {
  const call = (pageToken: Buffer) => nodes.call<ListStreamsResponse__Output>((node, ...rest) => node.streams.listStreams({ prefix, pageToken }, ...rest), true);
  for await (const page of pages(call)) {
    for (const it of page.streams) yield { name: it.stream || it.streamBytes.toString(), length: Number(it.length), lastId: idOf(it.lastId) };
  }
}

export async function expireStream(nodes: Nodes, stream: string, ttlMs: number): Promise<void> {
  const request = { stream, ttlMs: whole("ttlMs", ttlMs) };
  await nodes.call((node, ...rest) => node.streams.expireStream(request, ...rest), true);
}

export async function issueToken(nodes: Nodes, options: TokenOptions): Promise<string> {
  const { stream, prefix, read, append, subject, ttlMs, ...unknown } = options;
  refuseUnknown(unknown);
  // The encoder would make true of the text "false".
  if ([read, append].some((it) => it !== undefined && typeof it !== "boolean")) throw new TypeError("read and append must be true or false");
  const request = { stream, prefix, read, append, subject, ttlMs: ttlMs === undefined ? undefined : whole("ttlMs", ttlMs) };
  return (await nodes.call<IssueTokenResponse__Output>((node, ...rest) => node.streams.issueToken(request, ...rest), true)).token;
}
