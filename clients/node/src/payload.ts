// Typed payloads, to and from the fields of an entry. `docs/reference/payloads.md` has the mapping, which all libraries share.

import { inspect, types } from "node:util";
import { Decoder } from "./decoder";
import type { Entry } from "./entry";
import { InvalidPayload } from "./errors";
import { dateText, stringify } from "./json";
import { describe, type Issue, type Schema, type Validated, validate } from "./schema";
import { ValueType } from "./value-type";
import { differenceOf, put, valueAt } from "./values";

/** The only field of a payload whose members are all null, since an entry needs one. */
const EMPTY = "weir-empty";
const METADATA = ["weir-stream", "weir-id", "weir-group", "weir-consumer", "weir-deliveries", "weir-reason"];
const HIDDEN = new Set([EMPTY, "traceparent", "tracestate", ...METADATA]);

/** Refuses data that would not read back equal. */
export function encode<Input, Output>(schema: Schema<Input, Output>, input: Input): Record<string, Buffer> {
  const data = accepted(validate(schema, input), "the data doesn't fit the schema");
  if (typeof data !== "object" || data === null || Array.isArray(data)) throw new InvalidPayload("the data of an entry must be an object");
  const type = ValueType.of(schema);
  const altered = [...type.alteredMembers(input, data), ...type.droppedWithoutType(input, data)];
  if (altered.length > 0) throw invalid(altered, "the data would not read back");
  const fields = fieldsOf(data);
  const stored = Object.entries(fields).map(([name, value]) => ({ name: Buffer.from(name), value }));
  const readBack = accepted(read(schema, stored), "the data would not read back");
  const path = differenceOf({ ...data }, { ...readBack });
  if (!path) return fields;
  const [wrong, right] = [readBack, data].map((it) => valueAt(it, path));
  const [wrongText, rightText] = [wrong, right].map((it) => inspect(it).slice(0, 80));
  throw new InvalidPayload(`the member "${path.join(".")}" would read back as ${wrongText}, not as ${rightText}; ${adviceFor(right, wrong)}`);
}

function adviceFor(written: unknown, read: unknown): string {
  if (written === null) return "null is not stored, so the member must be nullable, and neither optional nor have a default";
  const isOfSameType = typeof written === typeof read && typeof read !== "object";
  return isOfSameType ? "a transform runs again at each read, so it must leave its own result as it is" : "give the member one type that JSON can write";
}

export function decode<Output>(schema: Schema<unknown, Output>, entry: Entry): Output {
  return accepted(read(schema, entry.fields), `entry ${entry.id} doesn't fit the schema`, entry);
}

/** The field in which a member with this value is stored. */
export function fieldOf(schema: Schema, name: string, value: unknown): Buffer {
  if (!ValueType.of(schema).mayHave(name)) throw new TypeError(`the schema has no member "${name}"`);
  return bytesOf(name, value);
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

function read<Output>(schema: Schema<unknown, Output>, fields: Entry["fields"]): Validated<Output> {
  const visible: Record<string, Buffer> = {};
  for (const field of fields) {
    const name = field.name.toString();
    if (!HIDDEN.has(name) && !Object.hasOwn(visible, name)) put(visible, name, field.value);
  }
  return new Decoder(schema, visible).read();
}

function accepted<T>(validated: Validated<T>, summary: string, entry?: Entry): T {
  if (validated.issues) throw invalid(validated.issues, summary, entry);
  return validated.value;
}

function invalid(issues: readonly Issue[], summary: string, entry?: Entry): InvalidPayload {
  return new InvalidPayload(`${summary}: ${Array.from(issues, describe).join("; ")}`, entry?.id, entry);
}
