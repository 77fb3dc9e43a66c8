// Typed payloads, to and from the fields of an entry. `docs/reference/payloads.md` has the mapping, which all libraries share.
//
// A field doesn't say whether `7` is a text or a number, and a schema shows only what it refuses. So each value has a few
// readings, and a value that the schema refuses gets its next one.

import { isUtf8 } from "node:buffer";
import { inspect, isDeepStrictEqual, types } from "node:util";
import type { Entry } from "./entry";
import { InvalidPayload } from "./errors";
import { dateText, parse, stringify } from "./json";

/** The part of Standard Schema that Weir uses. Zod, Valibot and ArkType have it. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validated<Output> | Promise<Validated<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output };
  };
}

type Validated<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[];
}

type Members = Record<PropertyKey, unknown>;

/** The only field of a payload whose members are all null, since an entry needs one. */
const EMPTY = "weir-empty";
const STORY = ["weir-stream", "weir-id", "weir-group", "weir-consumer", "weir-deliveries", "weir-reason"];
const HIDDEN = new Set([EMPTY, "traceparent", "tracestate", ...STORY]);

const DATE = /^\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d))?$/;

/** Refuses data that would not read back equal. */
export function encode<Input, Output>(schema: Schema<Input, Output>, input: Input): Record<string, Buffer> {
  const data = accepted(validate(schema, input), "the data doesn't fit the schema");
  if (!isObject(data) || Array.isArray(data)) throw new InvalidPayload("the data of an entry must be an object");
  const fields = fieldsOf(data);
  const stored = Object.entries(fields).map(([name, value]) => ({ name: Buffer.from(name), value }));
  const readBack = accepted(read(schema, stored), "the data would not read back") as Members;
  for (const [name, value] of Object.entries(data)) {
    if (isSame(value, readBack[name])) continue;
    const [wrong, right] = [readBack[name], value].map((it) => inspect(it).slice(0, 80));
    throw new InvalidPayload(`the member "${name}" would read back as ${wrong}, not as ${right}`);
  }
  return fields;
}

export function decode<Output>(schema: Schema<unknown, Output>, entry: Entry): Output {
  return accepted(read(schema, entry.fields), `entry ${entry.id} doesn't fit the schema`, entry.id);
}

export function fieldsOf(data: object): Record<string, Buffer> {
  const members = Object.entries(data).filter(([, value]) => value !== null && value !== undefined);
  if (members.length === 0) return { [EMPTY]: Buffer.alloc(0) };
  return Object.fromEntries(members.map(([name, value]) => [name, bytesOf(name, value)]));
}

function bytesOf(name: string, value: unknown): Buffer {
  try {
    if (types.isUint8Array(value)) return Buffer.from(value);
    if (types.isDate(value)) return Buffer.from(dateText(value));
    return Buffer.from(typeof value === "string" ? value : stringify(value));
  } catch (cause) {
    throw new InvalidPayload(`the member "${name}" cannot be stored: ${(cause as Error).message}`);
  }
}

/** Each round uses up a reading, and a value has at most five. */
function read<Output>(schema: Schema<unknown, Output>, fields: Entry["fields"]): Validated<Output> {
  const unused = new Map<string, unknown[]>();
  const data: Members = {};
  for (const field of fields) {
    const name = field.name.toString();
    if (HIDDEN.has(name) || Object.hasOwn(data, name)) continue;
    const readings = readingsOfField(field.value);
    put(data, name, readings.shift());
    unused.set(JSON.stringify([name]), readings);
  }
  const reasons = new Map<string, Issue>();
  for (;;) {
    const validated = validate(schema, data);
    if (!validated.issues) return validated;
    const issues = new Map(validated.issues.map((issue) => [JSON.stringify(keysOf(issue)), issue]));
    let hasChanged = false;
    for (const [place, issue] of issues) {
      // A complaint about the type may only concern a wrong reading.
      if (!reasons.has(place) || ("code" in issue && issue.code !== "invalid_type")) reasons.set(place, issue);
      hasChanged = takeNextReading(data, keysOf(issue), unused) || hasChanged;
    }
    if (!hasChanged) return { issues: [...issues].map(([place, issue]) => reasons.get(place) ?? issue) };
  }
}

function takeNextReading(data: Members, keys: PropertyKey[], unused: Map<string, unknown[]>): boolean {
  const own = (parent: unknown, key: PropertyKey) => (isObject(parent) && Object.hasOwn(parent, key) ? parent[key] : undefined);
  const parent = keys.slice(0, -1).reduce(own, data);
  const key = keys.at(-1);
  if (key === undefined || !isObject(parent) || types.isUint8Array(parent)) return false;
  const place = JSON.stringify(keys);
  const readings = unused.get(place) ?? otherReadings(own(parent, key));
  unused.set(place, readings);
  if (readings.length === 0) return false;
  put(parent, key, readings.shift());
  return true;
}

/** An assignment to a field named `__proto__` would change the prototype. */
function put(members: Members, key: PropertyKey, value: unknown): void {
  Object.defineProperty(members, key, { value, enumerable: true, writable: true, configurable: true });
}

function readingsOfField(bytes: Buffer): unknown[] {
  if (!isUtf8(bytes)) return [bytes];
  const text = bytes.toString();
  return [...asJson(text), text].flatMap((it) => [it, ...otherReadings(it)]).concat([bytes]);
}

/** Texts and nulls are never stored as JSON. */
function asJson(text: string): unknown[] {
  try {
    return /^([[{]|(true|false|-?\d+(\.\d+)?([eE][+-]?\d+)?)$)/.test(text) ? [parse(text)] : [];
  } catch {
    return [];
  }
}

function otherReadings(value: unknown): unknown[] {
  if (value === undefined) return [null];
  if (value === null) return [undefined];
  if (typeof value === "string" && DATE.test(value)) return [new Date(value)];
  if (typeof value === "number" && Number.isSafeInteger(value)) return [BigInt(value)];
  return typeof value === "bigint" && String(Number(value)) === String(value) ? [Number(value)] : [];
}

function validate<Output>(schema: Schema<unknown, Output>, value: unknown): Validated<Output> {
  const validated = schema["~standard"].validate(value);
  if (!("then" in validated)) return validated;
  // Zod also returns a promise if a check has thrown.
  validated.catch(() => {});
  throw new TypeError("the schema of a stream must neither be asynchronous nor throw");
}

function accepted<T>(validated: Validated<T>, summary: string, entryId?: string): T {
  if (!validated.issues) return validated.value;
  const reasons = validated.issues.map((issue) => `${keysOf(issue).map(String).join(".")}: ${issue.message}`);
  throw new InvalidPayload(`${summary}: ${reasons.join("; ")}`, entryId);
}

function keysOf(issue: Issue): PropertyKey[] {
  return Array.from(issue.path ?? [], (it) => (typeof it === "object" ? it.key : it));
}

function isObject(value: unknown): value is Members {
  return typeof value === "object" && value !== null;
}

/** A missing member equals an undefined one, and a `Buffer` equals a `Uint8Array`. */
function isSame(one: unknown, other: unknown): boolean {
  if (types.isUint8Array(one)) return types.isUint8Array(other) && Buffer.compare(one, other) === 0;
  if (!isObject(one) || !isObject(other)) return one === other;
  const isPlain = Array.isArray(one) || Object.getPrototypeOf(Object.getPrototypeOf(one) ?? one) === null;
  return isPlain ? Object.keys({ ...one, ...other }).every((key) => isSame(one[key], other[key])) : isDeepStrictEqual(one, other);
}
