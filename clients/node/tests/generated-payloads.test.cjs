// Generated types and values: an append is refused or reads back equal, and no member is made up.

const assert = require("node:assert/strict");
const { dirname } = require("node:path");
const { test } = require("node:test");
const { inspect } = require("node:util");
const fc = require("fast-check");
const { FALLBACK, LIBRARIES, schemaOf } = require("./schemas.cjs");

const { decode, encode } = require(`${dirname(require.resolve("weir-client"))}/payload.js`);

/** @typedef {import("./schemas.cjs").Type} Type */

const RUNS = { seed: Number(process.env.WEIR_TEST_SEED ?? 1), numRuns: process.env.WEIR_TEST_LONG ? 2000 : 150 };

const TEXTS = ["", "7", "4915", "-0", "1.10", "1e400", "007", "9007199254740993", "true", "null", "[1]", "{}", "2026-12-31", "2026-12-31T14:00:00Z"];
const texts = fc.oneof(fc.constantFrom(...TEXTS), fc.string({ unit: "grapheme", maxLength: 4 }));
const floats = fc.double({ noNaN: true, noDefaultInfinity: true }).map((it) => it + 0);
const times = fc.date({ min: new Date(0), max: new Date("9999-01-01"), noInvalidDate: true });
const LEAVES = {
  text: texts,
  integer: fc.integer(),
  float: floats,
  boolean: fc.boolean(),
  time: times,
  big: fc.oneof(fc.bigInt(0n, 9n), fc.bigInt()),
  textOrFallback: texts,
  coercedText: texts,
  coercedFloat: floats,
  coercedTime: times,
};

/** @type {(type: Type) => fc.Arbitrary<any>} */
function valuesOf({ kind, of, members, variants, value }) {
  if (variants) return fc.oneof(...variants.map(valuesOf));
  if (members) {
    const present = (/** @type {object} */ all) => Object.fromEntries(Object.entries(all).filter(([, it]) => it !== undefined));
    return fc.record(Object.fromEntries(Object.entries(members).map(([name, it]) => [name, valuesOf(it)]))).map(present);
  }
  if (!of) return kind === "literal" ? fc.constant(value) : LEAVES[kind];
  if (kind === "list") return fc.array(valuesOf(of), { maxLength: 3 });
  return kind === "default" ? valuesOf(of) : fc.option(valuesOf(of), { nil: kind === "nullable" ? null : undefined, freq: 2 });
}

/** @type {(kind: string, of: fc.Arbitrary<Type>) => fc.Arbitrary<Type>} */
const wrapped = (kind, of) => of.map((it) => ({ kind, of: it }));

/** @type {(members: fc.Arbitrary<Type>) => fc.Arbitrary<Type>} */
const objectsOf = (members) => fc.dictionary(fc.constantFrom(..."abc"), members, { minKeys: 1 }).map((it) => ({ kind: "object", members: { ...it } }));

/** @type {(kind: string, objects: fc.Arbitrary<Type>, mark: (at: number) => Record<string, Type>) => fc.Arbitrary<Type>} */
const unionsOf = (kind, objects, mark) =>
  fc.array(objects, { minLength: 2, maxLength: 3 }).map((all) => ({ kind, variants: all.map((it, at) => ({ ...it, members: { ...mark(at), ...it.members } })) }));

const leaves = fc.constantFrom(...Object.keys(LEAVES)).map((kind) => ({ kind }));
const defaults = leaves.chain((of) => valuesOf(of).map((value) => ({ kind: "default", of, value })));

/** A fallback is also the default of a missing member, so null can't be stored beside it. */
const isWithoutFallback = (/** @type {Type} */ type) => type.kind !== "textOrFallback";

/** Types that no append may be refused for. */
const ordinary = fc.letrec((tie) => ({
  value: fc.oneof({ maxDepth: 2, depthIdentifier: "type" }, leaves, leaves, wrapped("list", tie("value")), tie("payload")),
  member: fc.oneof(tie("value"), wrapped("optional", tie("value")), wrapped("nullable", tie("value").filter(isWithoutFallback)), defaults),
  object: objectsOf(tie("member")),
  payload: fc.oneof(
    tie("object"),
    unionsOf("tagged", tie("object"), (at) => ({ kind: { kind: "literal", value: String(at) } })),
    // `new Date` would throw at the bigint of another variant.
    unionsOf("union", objectsOf(leaves.filter((it) => it.kind !== "coercedTime")), (at) => ({ [`only${at}`]: { kind: "boolean" } })),
  ),
}));

/** Types whose entries may fit several readings or variants. Their members are strict, since zod takes anything for a lenient one. */
const strict = fc.constantFrom("text", "integer", "boolean", "time", "big").map((kind) => ({ kind }));
const unclearMembers = fc.oneof(
  strict,
  wrapped("optional", strict),
  wrapped("optional", wrapped("nullable", strict)),
  fc.tuple(strict, strict).map((variants) => ({ kind: "union", variants })),
);
const unclear = fc.oneof(objectsOf(unclearMembers), unionsOf("union", objectsOf(unclearMembers), () => ({})));

/** @type {(types: fc.Arbitrary<Type>, check: (type: Type, data: any) => void) => void} */
const forAll = (types, check) => fc.assert(fc.property(types.chain((type) => fc.tuple(fc.constant(type), valuesOf(type))), (it) => check(...it)), RUNS);

/** @type {(schema: object, fields: Record<string, Buffer>) => any} */
const read = (schema, fields) => decode(schema, { id: "1-0", fields: Object.entries(fields).map(([name, value]) => ({ name: Buffer.from(name), value })) });

/** Undefined if the call throws `InvalidPayload`. */
function unlessInvalid(/** @type {() => any} */ call) {
  try {
    return call();
  } catch (error) {
    if (error.name !== "InvalidPayload") throw error;
    assert.doesNotMatch(error.message, /: : |Invalid input$/);
  }
}

/** Whether a type declares this value for a member that is missing. */
function isDeclared(/** @type {Type | undefined} */ type, /** @type {unknown} */ value) {
  if (value === undefined || type?.kind === "default") return true;
  return value === null ? type?.kind === "nullable" : value === FALLBACK && [type?.kind, type?.of?.kind].includes("textOrFallback");
}

for (const library of Object.keys(LIBRARIES)) {
  test(`${library}: ordinary types read back equal, and a missing member is never made up`, () => {
    forAll(ordinary.payload, (type, data) => {
      const schema = schemaOf(library, type);
      const fields = encode(schema, data);
      assert.deepEqual(read(schema, fields), data);
      const { further: _further, ...known } = read(schema, { ...fields, further: Buffer.from("7") });
      assert.deepEqual(known, data);
      const { members } = type.variants?.find((_, at) => data.kind === String(at) || `only${at}` in data) ?? type;
      for (const name of Object.keys(fields)) {
        const { [name]: _field, ...rest } = fields;
        const value = unlessInvalid(() => read(schema, rest))?.[name];
        assert.ok(isDeclared(members[name], value), `${name} is ${value}`);
      }
    });
  });

  test(`${library}: other types are refused, or read back equal`, () => {
    forAll(unclear, (type, data) => {
      const schema = schemaOf(library, type);
      const fields = unlessInvalid(() => encode(schema, data));
      if (fields) assert.deepEqual(read(schema, fields), data);
    });
  });
}

test("a schema that tells no types reads back equal, or is refused where it is lenient in a union", () => {
  forAll(ordinary.payload, (type, data) => {
    const schema = { "~standard": { validate: schemaOf("valibot", type)["~standard"].validate } };
    const fields = unlessInvalid(() => encode(schema, data));
    if (fields) assert.deepEqual(read(schema, fields), data);
    else assert.match(inspect(type, { depth: null }), /'union'.*(coerced|Fallback)/s);
  });
});
