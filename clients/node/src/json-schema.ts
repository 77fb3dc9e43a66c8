// Describes a schema as JSON Schema, with the further types "date" and "bigint". `{}` stands for a type that is unknown.

import type { Schema } from "./schema";

export interface JsonSchema {
  type?: string | string[];
  const?: unknown;
  enum?: unknown[];
  default?: unknown;
  $ref?: string;
  anyOf?: JsonSchema[];
  oneOf?: JsonSchema[];
  allOf?: JsonSchema[];
  properties?: Record<string, JsonSchema>;
  required?: string[];
  additionalProperties?: JsonSchema | boolean;
  prefixItems?: JsonSchema[];
  items?: JsonSchema | boolean;
}

/** Standard JSON Schema. */
interface Converter {
  readonly vendor?: string;
  readonly jsonSchema?: { input(options: { target: string; libraryOptions: object }): JsonSchema };
}

/** These options make each library name dates and large integers, instead of throwing. */
const LIBRARY_OPTIONS: Record<string, object> = {
  zod: {
    unrepresentable: "any",
    override({ zodSchema, jsonSchema }: { zodSchema: Definition; jsonSchema: JsonSchema }) {
      const { name, literals } = partsOf(zodSchema);
      if (name === "date" || name === "bigint") jsonSchema.type = name;
      if (name === "literal" && literals.every((it) => typeof it === "bigint")) jsonSchema.type = "bigint";
    },
  },
  arktype: {
    fallback: ({ code, base, domain }: { code: string; base: JsonSchema; domain?: string }) =>
      code === "date" || domain === "bigint" ? { type: domain ?? code } : base,
  },
};

export function jsonSchemaOf(schema: Schema): JsonSchema {
  const { vendor = "", jsonSchema } = schema["~standard"] as Converter;
  try {
    if (jsonSchema && vendor !== "valibot") return jsonSchema.input({ target: "draft-2020-12", libraryOptions: LIBRARY_OPTIONS[vendor] ?? {} });
    return vendor === "valibot" || vendor === "zod" ? fromDefinition(schema as Definition) : {};
  } catch {
    // The standard lets a library throw for a schema that it can't convert.
    return {};
  }
}

/** A schema of Valibot, zod 3 or zod Mini. They lack Standard JSON Schema, and show their parts under these names. */
interface Definition {
  _zod?: { def: Definition };
  _def?: Definition;
  type?: string | Definition;
  typeName?: string;
  shape?: Record<string, Definition> | (() => Record<string, Definition>);
  entries?: Record<string, Definition>;
  options?: Definition[];
  innerType?: Definition;
  wrapped?: Definition;
  schema?: Definition;
  element?: Definition;
  item?: Definition;
  values?: unknown[];
  value?: unknown;
  literal?: unknown;
  fallback?: unknown;
}

const PRIMITIVES = ["string", "number", "boolean", "bigint", "date", "null"];
const OPTIONALS = ["optional", "exact_optional", "nullish", "default", "prefault", "catch"];

function partsOf(schema: Definition) {
  const own = schema._zod?.def ?? schema._def ?? schema;
  return {
    name: own.typeName?.replace("Zod", "").toLowerCase() ?? String(own.type),
    members: () => (typeof own.shape === "function" ? own.shape() : (own.shape ?? own.entries ?? {})),
    variants: own.options ?? [],
    inner: own.innerType ?? own.wrapped ?? own.schema ?? own.element ?? own.item ?? (typeof own.type === "object" ? own.type : undefined),
    literals: own.values ?? [own.value ?? own.literal ?? null],
    hasFallback: own.fallback !== undefined,
  };
}

/** `outer` has the schemas that are being described, since one may contain itself. */
function fromDefinition(schema: Definition | undefined, outer: Definition[] = []): JsonSchema {
  if (!schema || outer.includes(schema)) return {};
  const describe = (it?: Definition) => fromDefinition(it, [...outer, schema]);
  const { name, members, variants, inner, literals } = partsOf(schema);
  if (PRIMITIVES.includes(name)) return { type: name };
  if (name === "literal") return { enum: literals };
  if (name === "array") return { type: "array", items: describe(inner) };
  if (["union", "discriminatedunion", "variant"].includes(name)) return { anyOf: variants.map(describe) };
  if (name === "nullable" || name === "nullish") return { anyOf: [describe(inner), { type: "null" }] };
  if ([...OPTIONALS, "readonly", "effects"].includes(name)) return describe(inner);
  if (!["object", "strict_object", "loose_object"].includes(name)) return {};
  const all = Object.entries(members());
  const required = all.filter(([, it]) => !mayBeMissing(it)).map(([key]) => key);
  return { type: "object", properties: Object.fromEntries(all.map(([key, it]) => [key, describe(it)])), required };
}

function mayBeMissing(schema: Definition): boolean {
  const { name, inner, hasFallback } = partsOf(schema);
  return hasFallback || OPTIONALS.includes(name) || (name !== "array" && inner !== undefined && mayBeMissing(inner));
}
