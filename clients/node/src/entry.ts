// Entries, ids and numbers, to and from their messages.

import { types } from "node:util";
import type { Entry__Output } from "./generated/weir/v1/Entry";
import type { EntryId__Output } from "./generated/weir/v1/EntryId";

/** Text and bytes are stored as they are, other values as JSON. */
export type Fields = Record<string, unknown>;

/** An entry of a stream. */
export class Entry {
  readonly id: string;
  /** Names and values in their order. Names may repeat. */
  readonly fields: readonly { name: Buffer; value: Buffer }[];

  constructor(message: Entry__Output | null) {
    this.id = idOf(message?.id);
    // Copies, since the message's bytes are parts of a whole response, which they would keep alive.
    this.fields = message?.fields.map(({ name, value }) => ({ name: Buffer.from(name), value: Buffer.from(value) })) ?? [];
  }

  /** The value of the first field with this name, as text. */
  get(name: string): string | undefined {
    return this.raw(name)?.toString();
  }

  raw(name: string): Buffer | undefined {
    return this.fields.find((field) => isText(field.name, name))?.value;
  }

  /** The value of a field that was stored as JSON. Throws if it is missing. */
  json<T = unknown>(name: string): T {
    const text = this.get(name);
    if (text === undefined) throw new RangeError(`entry ${this.id} has no field "${name}"`);
    try {
      return JSON.parse(text);
    } catch (cause) {
      throw new SyntaxError(`the field "${name}" is no JSON`, { cause });
    }
  }

  /** For `JSON.stringify`: the fields as an object of texts. */
  toJSON(): { id: string; fields: Record<string, string | undefined> } {
    const names = this.fields.map((field) => field.name.toString());
    return { id: this.id, fields: Object.fromEntries(names.map((name) => [name, this.get(name)])) };
  }
}

/** Most names are short and ASCII, and are then compared without being encoded. */
function isText(bytes: Buffer, text: string): boolean {
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return bytes.equals(Buffer.from(text));
    if (code !== bytes[at]) return false;
  }
  return bytes.length === text.length;
}

export function idOf(message?: EntryId__Output | null): string {
  return `${message?.ms ?? 0}-${message?.seq ?? 0}`;
}

export function idMessage(text: string): EntryId__Output {
  const [, ms, seq = "0"] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  if (ms === undefined || [ms, seq].some((it) => it.length >= 20 && BigInt(it) >= 2n ** 64n)) throw new TypeError(`"${text}" is no entry id, such as "0" or "1700000000000-0"`);
  return { ms, seq };
}

/** Refuses half an id, which would name the first job of its millisecond. */
export function jobIdMessage(text: string): EntryId__Output {
  if (typeof text === "string" && text.includes("-")) return idMessage(text);
  throw new TypeError(`${text} is no id of a job; pass the whole text that \`append\` has returned, such as "1700000000000-0"`);
}

/** The greatest smaller id. 0-0 stays, since no entry has it. */
export function idBefore(id: EntryId__Output): EntryId__Output {
  if (BigInt(id.seq) > 0n) return { ms: id.ms, seq: String(BigInt(id.seq) - 1n) };
  return BigInt(id.ms) > 0n ? { ms: String(BigInt(id.ms) - 1n), seq: String(2n ** 64n - 1n) } : id;
}

export function fieldMessages(fields: object): { name: Uint8Array; value: Uint8Array }[] {
  if (typeof fields !== "object" || Array.isArray(fields)) throw new TypeError("fields must be an object of names and values");
  return Object.entries(fields).map(([name, value]) => ({ name: Buffer.from(name), value: bytesOf(name, value) }));
}

/** A copy, since it is sent later, when the caller may have changed the value. */
export function bytesOf(name: string, value: unknown): Uint8Array {
  if (ArrayBuffer.isView(value)) return Buffer.from(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  if (value instanceof ArrayBuffer) return Buffer.from(value.slice(0));
  if (["string", "number", "bigint", "boolean"].includes(typeof value)) return Buffer.from(String(value));
  try {
    if (value === undefined) throw new TypeError("it is undefined");
    return Buffer.from(JSON.stringify(value, withoutLoss));
  } catch (cause) {
    throw new TypeError(`the field "${name}" cannot be stored as JSON: ${(cause as Error).message}`, { cause });
  }
}

/** Gives the contents of a value that `JSON.stringify` would silently make empty, or throws. */
export function withoutLoss(_name: string, value: unknown): unknown {
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`it has the number ${value}`);
  if (typeof value === "function") throw new TypeError("it has a function");
  if (typeof value !== "object" || value === null) return value;
  const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (kind === "Error" || value instanceof Error) {
    const { name, message, stack, cause, errors } = value as AggregateError;
    return { name, message, stack, cause, errors, ...value };
  }
  if (kind === "Headers") return Object.fromEntries([...(value as Headers).keys()].map((name) => [name, (value as Headers).get(name)]));
  if (kind === "URLSearchParams") return String(value);
  if (hidesContents(value, kind)) throw new TypeError(`it has a ${value.constructor?.name ?? kind}; store its contents as text, bytes or a plain object`);
  return value;
}

/** Such as a `Map`, a `Blob`, or an object with only private fields and getters. */
function hidesContents(value: object, kind: string): boolean {
  if (kind === "Array" || ArrayBuffer.isView(value) || types.isBoxedPrimitive(value)) return false;
  if (["Map", "Set", "Promise"].includes(kind)) return true;
  if (Object.keys(value).length > 0) return false;
  const members = Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(value) ?? {}));
  return kind !== "Object" || members.some(([name, member]) => member.get && name !== "__proto__");
}

/** Rounds a count or a time up. The encoder would make 0 of NaN, and a huge number of a negative one. */
export function whole(name: string, number = 0): number {
  if (!Number.isFinite(number) || number < 0 || number > Number.MAX_SAFE_INTEGER) throw new RangeError(`${name} must be a number of at least 0, not ${number}`);
  return Math.ceil(number);
}

/** As `whole`, for a number of things. The encoder would wrap a larger one around. */
export function count(name: string, number = 0, max = Number.MAX_SAFE_INTEGER): number {
  if (!Number.isInteger(number) || number < 0 || number > max) throw new RangeError(`${name} must be a whole number from 0 to ${max}, not ${number}`);
  return number;
}

/** Throws unless a name or a condition is text that is not empty. The encoder would make the same text of all objects. */
export function text(name: string, value: string): string {
  if (typeof value !== "string" || value === "") throw new TypeError(`${name} must be text that is not empty`);
  return value;
}

/** The encoder would make true of the text "false". */
export function checkFlags(flags: Record<string, unknown>): void {
  for (const [name, value] of Object.entries(flags)) if (typeof value !== "boolean") throw new TypeError(`${name} must be true or false`);
}

/** Throws for a number, a text, a list or a date in the place of options. It would be taken for no options at all. */
export function checkedOptions<T extends object>(options: T, example: string): T {
  if (Object.prototype.toString.call(options) !== "[object Object]") throw new TypeError(`the options must be an object, such as ${example}`);
  return options;
}

/** Throws if options are left after the known ones were taken. A misspelt one would be ignored. */
export function refuseUnknown(rest: object): void {
  const names = Object.keys(rest);
  if (names.length > 0) throw new TypeError(`unknown options: ${names.join(", ")}`);
}
