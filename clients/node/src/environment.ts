// The login that the environment's variables name.

import { readFileSync } from "node:fs";
import type { Settings } from "./nodes";

export function loginOfEnvironment(): Settings {
  const { WEIR_USER, WEIR_TLS_CA, WEIR_TLS_CERT, WEIR_TLS_KEY } = process.env;
  const [ca, cert, key] = [WEIR_TLS_CA, WEIR_TLS_CERT, WEIR_TLS_KEY].map((path) => (path ? readFileSync(path) : undefined));
  return { user: WEIR_USER, tls: ca || cert || key ? { ca, cert, key } : undefined };
}

/** Of a file, it takes the first line that is neither empty nor a comment, as the `weir` command does. */
export function passwordOfEnvironment(): string | undefined {
  const { WEIR_PASSWORD, WEIR_PASSWORD_FILE } = process.env;
  if (WEIR_PASSWORD || !WEIR_PASSWORD_FILE) return WEIR_PASSWORD;
  const content = readFileSync(WEIR_PASSWORD_FILE);
  const encoding = { fffe: "utf-16le", feff: "utf-16be" }[content.toString("hex", 0, 2)];
  const text = new TextDecoder(encoding).decode(content);
  if (text.includes("\0")) throw new Error(`WEIR_PASSWORD_FILE names ${WEIR_PASSWORD_FILE}, which is not text: save it as UTF-8`);
  const lines = text.split(/\r?\n/).filter((line) => line.trim());
  if (lines.length === 0) throw new Error(`WEIR_PASSWORD_FILE names ${WEIR_PASSWORD_FILE}, which is empty`);
  return lines.find((line) => !/^\s*#+(\s|$)/.test(line)) ?? lines[0];
}
