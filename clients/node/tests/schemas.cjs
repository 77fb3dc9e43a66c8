// Builds the schema of a generated type with each library.

const { type: ark } = require("arktype");
const v = require("valibot");
const { z } = require("zod");
const mini = require("zod/mini");
const { z: z3 } = require("zod/v3");

/** @typedef {{ kind: string, of?: Type, members?: Record<string, Type>, variants?: Type[], value?: unknown }} Type */
/** @typedef {Record<string, (...parts: any[]) => any>} Library */

/** What a lenient schema gives for a value that it can't take. */
const FALLBACK = "unknown";

/** @type {(zod: any) => Library} */
const zodOf = (zod) => ({
  text: () => zod.string(),
  integer: () => zod.number().int(),
  float: () => zod.number(),
  boolean: () => zod.boolean(),
  time: () => zod.date(),
  big: () => zod.bigint(),
  literal: (value) => zod.literal(value),
  textOrFallback: () => zod.string().catch(FALLBACK),
  coercedText: () => zod.coerce.string(),
  coercedFloat: () => zod.coerce.number(),
  coercedTime: () => zod.coerce.date(),
  optional: (of) => of.optional(),
  nullable: (of) => of.nullable(),
  default: (of, value) => of.default(() => value),
  list: (of) => zod.array(of),
  object: (members) => zod.object(members),
  union: (variants) => zod.union(variants),
  tagged: (variants) => zod.discriminatedUnion("kind", variants),
});

/** @type {Record<string, Library>} */
const LIBRARIES = {
  zod: zodOf(z),
  zod3: zodOf(z3),
  mini: {
    ...zodOf(mini),
    integer: mini.int,
    textOrFallback: () => mini.catch(mini.string(), FALLBACK),
    optional: mini.optional,
    nullable: mini.nullable,
    default: (of, value) => mini._default(of, () => value),
  },
  valibot: {
    text: v.string,
    integer: () => v.pipe(v.number(), v.integer()),
    float: v.number,
    boolean: v.boolean,
    time: v.date,
    big: v.bigint,
    literal: v.literal,
    textOrFallback: () => v.fallback(v.string(), FALLBACK),
    coercedText: () => v.pipe(v.unknown(), v.transform(String)),
    coercedFloat: () => v.pipe(v.unknown(), v.transform(Number), v.number()),
    coercedTime: () => v.pipe(v.unknown(), v.transform((it) => new Date(it)), v.date()),
    optional: v.optional,
    nullable: v.nullable,
    default: (of, value) => v.optional(of, () => value),
    list: v.array,
    object: v.object,
    union: v.union,
    tagged: (variants) => v.variant("kind", variants),
  },
  // It has no lenient schemas.
  arktype: {
    text: () => ark.string,
    integer: () => ark("number.integer"),
    float: () => ark.number,
    boolean: () => ark.boolean,
    time: () => ark.Date,
    big: () => ark.bigint,
    literal: ark.unit,
    textOrFallback: () => ark.string,
    coercedText: () => ark.string,
    coercedFloat: () => ark.number,
    coercedTime: () => ark.Date,
    optional: (of) => of.optional(),
    nullable: (of) => of.or("null"),
    default: (of, value) => of.default(() => value),
    list: (of) => of.array(),
    object: ark,
    union: (variants) => ark.or(...variants),
    tagged: (variants) => ark.or(...variants),
  },
};

/** @type {(library: string, type: Type) => any} */
function schemaOf(library, { kind, of, members, variants, value }) {
  const build = (/** @type {Type} */ it) => schemaOf(library, it);
  const inner = members ? Object.fromEntries(Object.entries(members).map(([name, it]) => [name, build(it)])) : (variants?.map(build) ?? (of && build(of)));
  return LIBRARIES[library][kind](...[inner, value].filter((it) => it !== undefined));
}

module.exports = { FALLBACK, LIBRARIES, schemaOf };
