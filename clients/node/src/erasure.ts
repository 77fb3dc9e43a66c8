// The calls of an erasure.

import { checkedOptions, checkFlags, jobIdMessage } from "./entry";
import type { EraseResponse__Output } from "./generated/weir/v1/EraseResponse";
import type { Nodes } from "./nodes";
import { pages } from "./pages";
import { type EntrySelection, refuseUnset, selectionMessage } from "./selection";

/** Either `ids`, or at least one of the options with which `read` selects entries. */
export interface EraseOptions extends EntrySelection {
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
  const { ids = [], removeUnmatchedResults = false, dryRun = false, ...selection } = refuseUnset(checkedOptions(options, '{ having: "user=7" }'));
  if (options.ids?.length === 0) throw new TypeError("an empty ids would match every entry");
  if ("state" in selection) throw new TypeError("an erasure can't select by a state, since that differs from group to group");
  checkFlags({ removeUnmatchedResults, dryRun });
  const request = { stream, ids: ids.map((id) => jobIdMessage(id)), ...selectionMessage(selection), removeUnmatchedResults, dryRun };
  const call = (pageToken: Buffer) => nodes.call<EraseResponse__Output>((node, ...rest) => node.streams.erase({ ...request, pageToken }, ...rest), true);
  const erased: Erased = { entries: 0, deadLetters: 0, scheduled: 0, results: 0, unmatchedResults: 0 };
  for await (const step of pages(call)) {
    for (const name of Object.keys(erased) as (keyof Erased)[]) erased[name] += Number(step[name]);
  }
  return erased;
}
