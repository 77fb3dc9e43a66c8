// The calls of an erasure.

import { idBefore, idMessage, refuseUnknown } from "./entry";
import type { EraseResponse__Output } from "./generated/weir/v1/EraseResponse";
import type { Nodes } from "./nodes";
import { type RangeOptions, selectionOf } from "./reading";

/** Either `ids`, or at least one of the options with which `read` selects entries. */
export interface EraseOptions extends Pick<RangeOptions, "after" | "since" | "before" | "where" | "having"> {
  ids?: readonly string[] | undefined;
  /** Also removes all results whose entries are gone, whoever they belong to. */
  removeUnmatchedResults?: boolean | undefined;
  /** Only counts. */
  dryRun?: boolean | undefined;
}

/** What an erasure has removed, or a dry run has found. */
export interface Erased {
  entries: number;
  deadLetters: number;
  scheduled: number;
  /** Results and reasons, in all groups. */
  results: number;
  /** Results that stay, because their entries are gone and so can't be matched. */
  unmatchedResults: number;
}

export async function erase(nodes: Nodes, stream: string, options: EraseOptions): Promise<Erased> {
  const { ids = [], after, since, before, where, having, removeUnmatchedResults = false, dryRun = false, ...unknown } = options;
  refuseUnknown(unknown);
  if (where === "" || having === "" || options.ids?.length === 0) throw new TypeError("an empty ids, where or having would match every entry");
  // The encoder would make true of the text "false".
  if (typeof removeUnmatchedResults !== "boolean" || typeof dryRun !== "boolean") {
    throw new TypeError("removeUnmatchedResults and dryRun must be true or false");
  }
  const end = before === undefined ? null : idBefore(idMessage(before));
  const wanted = { stream, ids: ids.map((id) => idMessage(id)), ...selectionOf({ after, since, where, having }), end, removeUnmatchedResults, dryRun };
  const erased: Erased = { entries: 0, deadLetters: 0, scheduled: 0, results: 0, unmatchedResults: 0 };
  let pageToken: Buffer = Buffer.alloc(0);
  do {
    const request = { ...wanted, pageToken };
    const step = await nodes.call<EraseResponse__Output>((node, ...rest) => node.streams.erase(request, ...rest), true);
    for (const name of Object.keys(erased) as (keyof Erased)[]) erased[name] += Number(step[name]);
    pageToken = step.nextPageToken;
  } while (pageToken.length > 0);
  return erased;
}
