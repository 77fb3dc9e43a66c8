// The JSON of typed payloads, results and saved values. It keeps all digits of an integer, which Node.js 20 has no way to ask of `JSON`.

import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { withoutLoss } from "./entry";

/** Begins a text that stands for a large integer while `JSON` handles it. */
const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}([\\d.e+-]+)"`, "g");
const TEXT_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** An integer beyond 2^53 becomes a `bigint`. */
export function parse(json: string): unknown {
  if (!/\d{16}/.test(json)) return JSON.parse(json);
  const isLarge = (token: string) => /^-?[1-9]\d*$/.test(token) && !Number.isSafeInteger(Number(token));
  const marked = json.replace(TEXT_OR_NUMBER, (token) => (isLarge(token) ? `"${MARK}${token}"` : token));
  return JSON.parse(marked, (_, value) => (typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value));
}

/** `convert` may replace or refuse each value. */
export function stringify(data: unknown, convert = (_name: string, value: unknown) => value): string {
  function replace(this: Record<string, unknown>, name: string, value: unknown): unknown {
    return portable.call(this, name, convert(name, value));
  }
  return JSON.stringify(data, replace).replace(MARKED, "$1");
}

/** For `convert`: writes a large `number` with an exponent. With all its digits, it would read back as a `bigint`. */
export function keepingNumber(value: unknown): unknown {
  return typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER ? `${MARK}${value.toExponential()}` : value;
}

/** As the other libraries write it, with no fraction for a whole second. */
export function dateText(date: Date): string {
  return date.toISOString().replace(".000Z", "Z");
}

function portable(this: Record<string, unknown>, name: string, value: unknown): unknown {
  // JSON can escape half an emoji, but other languages can't read it.
  if ([name, value].some((it) => typeof it === "string" && /\p{Surrogate}/u.test(it))) throw new TypeError("it has half a character");
  const original = this[name];
  if (types.isDate(original)) return dateText(original);
  return typeof value === "bigint" ? `${MARK}${value}` : value;
}

/** The JSON of a job's result or saved value. It throws for what would not read back. */
export function storedJson(value: unknown): Buffer {
  return Buffer.from(stringify(value, (name, it) => keepingNumber(withoutLoss(name, it))));
}

/** The inverse of `storedJson`. A Redis client may have stored what is no JSON, which comes as text. */
export function valueIn(stored: Buffer | undefined): unknown {
  const text = stored?.toString();
  try {
    return text === undefined ? undefined : parse(text);
  } catch {
    return text;
  }
}
