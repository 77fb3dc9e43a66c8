// Entries, ids and numbers, to and from their messages.

import type { Entry__Output } from "./generated/weir/v1/Entry";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";
import type { Field } from "./generated/weir/v1/Field";

export type Fields = Record<string, string | Uint8Array | number | bigint | boolean>;

/** An entry of a stream. */
export class Entry {
  readonly id: string;
  /** Names and values in their order. Names may repeat. */
  readonly fields: readonly { name: Buffer; value: Buffer }[];

  constructor(message: Entry__Output | null) {
    this.id = idOf(message?.id);
    this.fields = message?.fields ?? [];
  }

  /** The value of the first field with this name, as text. */
  get(name: string): string | undefined {
    return this.raw(name)?.toString();
  }

  raw(name: string): Buffer | undefined {
    const wanted = Buffer.from(name);
    return this.fields.find((field) => field.name.equals(wanted))?.value;
  }
}

export function idOf(message?: EntryId__Output | null): string {
  return `${message?.ms ?? 0}-${message?.seq ?? 0}`;
}

export function idMessage(text: string): EntryId__Output {
  const [, ms, seq = "0"] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  if (ms === undefined) throw new TypeError(`"${text}" is no entry id, such as "0" or "1700000000000-0"`);
  return { ms, seq };
}

export function fieldMessages(fields: Fields): Field[] {
  if (typeof fields !== "object" || Array.isArray(fields)) throw new TypeError("fields must be an object of names and values");
  return Object.entries(fields).map(([name, value]) => {
    if (value instanceof Uint8Array) return { name: Buffer.from(name), value };
    if (!["string", "number", "bigint", "boolean"].includes(typeof value)) {
      throw new TypeError(`the field "${name}" is no text, number or Buffer; convert it, as JSON.stringify does`);
    }
    return { name: Buffer.from(name), value: Buffer.from(String(value)) };
  });
}

/** Rounds a count or a time up. The encoder would make 0 of NaN, and a huge number of a negative one. */
export function whole(name: string, number = 0): number {
  if (!Number.isFinite(number) || number < 0) throw new RangeError(`${name} must be a number of at least 0, not ${number}`);
  return Math.ceil(number);
}

/** Throws if options are left after the known ones were taken. A misspelt one would be ignored. */
export function refuseUnknown(rest: object): void {
  const names = Object.keys(rest);
  if (names.length > 0) throw new TypeError(`unknown options: ${names.join(", ")}`);
}
