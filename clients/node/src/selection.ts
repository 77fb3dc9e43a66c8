// The conditions that select entries for an erasure, or jobs to list, cancel or redrive.

import { idBefore, idMessage, refuseUnknown, text } from "./entry";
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
  if (state !== undefined) text("state", state);
  return { ...selectionOf({ after, since, where, having }), end: before === undefined ? null : idBefore(idMessage(before)), state };
}

/** For a call that changes what it selects. A condition that is undefined by a slip would leave a wider selection than was meant. */
export function refuseUnset<T extends object>(selection: T): T {
  for (const [name, value] of Object.entries(selection)) if (value == null) throw new TypeError(`${name} is ${value}; leave it out to select without it`);
  return selection;
}
