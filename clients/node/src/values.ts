// The values of typed payloads: their parts, and when two are equal.

import { isDeepStrictEqual, types } from "node:util";
import type { Path } from "./schema";

export type Members = Record<PropertyKey, unknown>;

/** A list, or an object that is no instance of a class. */
export function isContainer(value: unknown): value is Members {
  if (typeof value !== "object" || value === null) return false;
  return Array.isArray(value) || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;
}

export function valueAt(data: unknown, path: Path): unknown {
  const own = (parent: unknown, key: PropertyKey) =>
    typeof parent === "object" && parent !== null && Object.hasOwn(parent, key) ? (parent as Members)[key] : undefined;
  return path.reduce(own, data);
}

/** An assignment to a member named `__proto__` would change the prototype. */
export function put(members: Members, key: PropertyKey, value: unknown): void {
  Object.defineProperty(members, key, { value, enumerable: true, writable: true, configurable: true });
}

/** The path of the first difference. A missing member equals an undefined one, and a `Buffer` equals a `Uint8Array`. */
export function differenceOf(one: unknown, other: unknown): Path | undefined {
  if (!isContainer(one) || !isContainer(other) || Array.isArray(one) !== Array.isArray(other)) {
    const isSame = types.isUint8Array(one) && types.isUint8Array(other) ? Buffer.compare(one, other) === 0 : one === other || isDeepStrictEqual(one, other);
    return isSame ? undefined : [];
  }
  for (const key of new Set([...Object.keys(one), ...Object.keys(other)])) {
    const path = differenceOf(valueAt(one, [key]), valueAt(other, [key]));
    if (path) return [key, ...path];
  }
  return undefined;
}
