// `payloads.cjs CASES [WRITER...]` writes each generated case with each library of schemas, or checks what the writers have written.

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { Client } = require("weir-client");
const { LIBRARIES, schemaOf } = require("../../../clients/node/tests/schemas.cjs");

/** @typedef {{ kind: string, of?: Kind }} Kind */

/** @type {(kind: Kind) => import("../../../clients/node/tests/schemas.cjs").Type} */
function typeOf({ kind, of }) {
  if (!of) return { kind };
  return kind === "object" ? { kind, members: { inner: typeOf(of) } } : { kind: kind === "optional" ? "nullable" : kind, of: typeOf(of) };
}

/** @type {(kind: Kind, json: any) => unknown} */
function dataOf({ kind, of }, json) {
  if (json === null) return null;
  if (!of) return kind === "time" ? new Date(json) : json;
  if (kind === "list") return json.map((/** @type {unknown} */ it) => dataOf(of, it));
  return kind === "object" ? { inner: dataOf(of, json.inner) } : dataOf(of, json);
}

async function main() {
  const [file, ...writers] = process.argv.slice(2);
  const client = new Client();
  for (const [number, { kinds, values }] of JSON.parse(readFileSync(file, "utf8")).entries()) {
    const [a, b, c] = kinds.map(typeOf);
    const tag = (/** @type {string} */ value) => ({ kind: "literal", value });
    const variants = [{ kind: tag("first"), a: b }, { kind: tag("second"), a, b, c }].map((members) => ({ kind: "object", members }));
    const data = { kind: "second", ...Object.fromEntries([..."abc"].map((name, at) => [name, dataOf(kinds[at], values[at])])) };
    for (const library of Object.keys(LIBRARIES)) {
      const schema = schemaOf(library, { kind: "tagged", variants });
      if (writers.length === 0) await client.stream(`${library}:${number}`, schema).append(data);
      for (const writer of writers) assert.deepEqual((await client.stream(`${writer}:${number}`, schema).last()).data, data, `${writer}, ${library}`);
    }
  }
  await client.close();
}

void main();
