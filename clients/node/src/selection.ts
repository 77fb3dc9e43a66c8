// The conditions by which an erasure selects entries, and the calls for many jobs select those.

import { idBefore, idMessage, refuseUnknown } from "./entry";
import type { Selection as SelectionMessage } from "./generated/weir/v1/Selection";
import type { StateName } from "./job-state";
import { type RangeOptions, selectionOf } from "./reading";

/** The options with which `read` selects entries. */
export type EntrySelection = Pick<RangeOptions, "after" | "since" | "before" | "where" | "having">;

/** For dead jobs, `after`, `since` and `before` concern the time of their death. */
export interface Selection extends EntrySelection {
  state?: StateName | undefined;
}

export function selectionMessage({ after, since, before, where, having, state, ...unknown }: Selection): SelectionMessage {
  refuseUnknown(unknown);
  if ([where, having, state].includes("")) throw new TypeError("an empty where, having or state would match every entry");
  return { ...selectionOf({ after, since, where, having }), end: before === undefined ? null : idBefore(idMessage(before)), state };
}

/** The encoder would make true of the text "false". */
export function checkFlags(flags: Record<string, unknown>): void {
  for (const [name, value] of Object.entries(flags)) if (typeof value !== "boolean") throw new TypeError(`${name} must be true or false`);
}
