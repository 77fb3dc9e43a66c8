// Builds the data of an entry from its fields. A field doesn't say whether `7` is a text or a number, so each value has a few
// *readings*. The type of its member usually leaves one.

import { isUtf8 } from "node:buffer";
import { parse } from "./json";
import type { Path } from "./schema";
import type { ValueType } from "./value-type";
import { isContainer, type Members, put, valueAt } from "./values";

const DATE = /^(\d{4}-\d\d-\d\d)(T\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d))?$/;

/** A value that has several readings. */
export interface Ambiguity {
  readonly path: Path;
  readonly readings: readonly unknown[];
  /** The number of the reading that the data has. */
  readonly chosen: number;
  readonly isTypeKnown: boolean;
}

/** The reading to take for one value. */
export type Choice = Pick<Ambiguity, "path" | "chosen">;

/** The key of each choice is `keyOf` its path. A value without a choice takes its first reading. */
export type Choices = ReadonlyMap<string, Choice>;

export function keyOf(path: Path): string {
  return JSON.stringify(path);
}

/** One way to read an entry. */
export class Draft {
  readonly data: Members;
  readonly places = new Map<string, Ambiguity>();

  constructor(fields: Record<string, Buffer>, type: ValueType, readonly choices: Choices) {
    this.data = this.#objectOf(fields, type, [], readingsOfField);
    for (const [key, { path }] of choices) {
      const place = this.places.has(key) ? undefined : this.placeAt(path);
      if (place?.chosen) put(valueAt(this.data, path.slice(0, -1)) as Members, path.at(-1) ?? "", null);
    }
  }

  /** A member that is missing has a place, too: it may be a null, which is not stored. */
  placeAt(path: Path): Ambiguity | undefined {
    const key = keyOf(path);
    const isMissing = path.length > 0 && isContainer(valueAt(this.data, path.slice(0, -1))) && valueAt(this.data, path) === undefined;
    if (isMissing && !this.places.has(key)) this.#choose(path, [undefined, null], false);
    return this.places.get(key);
  }

  #objectOf<V>(members: Record<string, V>, declared: ValueType, path: Path, readingsOf: (value: V) => unknown[]): Members {
    const type = declared.narrowedTo(members);
    const object: Members = {};
    for (const name of type.requiredNullables) put(object, name, null);
    for (const [name, stored] of Object.entries(members)) {
      const value = this.#valueOf(readingsOf(stored), type.at(name), [...path, name]);
      if (value !== undefined) put(object, name, value);
    }
    return object;
  }

  #valueOf(all: unknown[], type: ValueType, path: Path): unknown {
    // Other languages write null for a missing member. Any other value that doesn't fit is left to the schema, which may coerce it.
    const fitting = all.filter((it) => type.allows(it));
    const readings = fitting.length > 0 ? fitting : all.filter((it) => it !== null);
    const value = readings.length > 1 ? this.#choose(path, readings, type.isKnown) : readings[0];
    if (Array.isArray(value)) return value.map((item, at) => this.#valueOf(readingsOfJson(item), type.at(at), [...path, at]));
    return isContainer(value) ? this.#objectOf(value, type, path, readingsOfJson) : value;
  }

  #choose(path: Path, readings: unknown[], isTypeKnown: boolean): unknown {
    const key = keyOf(path);
    const chosen = this.choices.get(key)?.chosen ?? 0;
    this.places.set(key, { path, readings, chosen, isTypeKnown });
    return readings[chosen];
  }
}

function readingsOfField(bytes: Buffer): unknown[] {
  if (!isUtf8(bytes)) return [bytes];
  const text = bytes.toString();
  return [...asJson(text), text].flatMap(readingsOfJson).concat([bytes]);
}

/** Texts and nulls are never stored as JSON. */
function asJson(text: string): unknown[] {
  try {
    return /^([[{]|(true|false|-?\d+(\.\d+)?([eE][+-]?\d+)?)$)/.test(text) ? [parse(text)] : [];
  } catch {
    return [];
  }
}

function readingsOfJson(value: unknown): unknown[] {
  if (value === null) return [null, undefined];
  if (typeof value === "string" && isDate(value)) return [value, new Date(value)];
  if (typeof value === "number" && Number.isSafeInteger(value)) return [value, BigInt(value)];
  return typeof value === "bigint" && String(Number(value)) === String(value) ? [value, Number(value)] : [value];
}

/** `Date` would take 30 February for a day in March. */
function isDate(text: string): boolean {
  const day = DATE.exec(text)?.[1];
  return day !== undefined && new Date(day).toJSON()?.startsWith(day) === true;
}
