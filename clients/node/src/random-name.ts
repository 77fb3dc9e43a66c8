// The names that the library makes up: of producers, requests and scheduled entries.

import { randomUUID } from "node:crypto";

/** 24 hexadecimal digits. `randomUUID` draws from a cached pool, so it is faster than `randomBytes`. */
export function randomName(): string {
  return randomUUID().replaceAll("-", "").slice(-24);
}
