// What a schema tells of the types of its values.

import { types } from "node:util";
import { type JsonSchema, jsonSchemaOf } from "./json-schema";
import type { Complaint, Path, Schema } from "./schema";
import { isContainer, type Members, valueAt } from "./values";

const DROPPED = "an earlier variant of the union would drop this member; give each variant a tag, as for z.discriminatedUnion";

const DROPPED_BY_UNKNOWN = "the schema would drop this member; leave it out, or give each variant of a union a tag";

/** The types of whole payloads, since a conversion takes about a millisecond. */
const bySchema = new WeakMap<Schema, ValueType>();

/** The type of one value: the variants that it may have. */
export class ValueType {
  /** Undefined if the value may be of any kind. */
  readonly #kinds: Set<string> | undefined;
  readonly #objects: JsonSchema[];
  /** The types of members that the variants declare, and of narrowed variants. */
  readonly #derived = new Map<string, ValueType>();
  #requiredNullables?: string[];

  private constructor(private readonly variants: JsonSchema[], private readonly root: JsonSchema) {
    this.#kinds = variants.every((it) => kindsOf(it).length > 0) ? new Set(variants.flatMap(kindsOf)) : undefined;
    this.#objects = variants.filter((it) => kindsOf(it).includes("object"));
  }

  static of(schema: Schema): ValueType {
    let type = bySchema.get(schema);
    if (!type) {
      const root = jsonSchemaOf(schema);
      type = new ValueType(variantsOf(root, root), root);
      bySchema.set(schema, type);
    }
    return type;
  }

  get isKnown(): boolean {
    return this.#kinds !== undefined;
  }

  allows(value: unknown): boolean {
    return this.#kinds?.has(kindOf(value)) ?? true;
  }

  /** Whether an object of this type may have the member. */
  mayHave(name: string): boolean {
    return !this.isKnown || this.#objects.some((it) => declares(it, name) || it.additionalProperties);
  }

  /** The type of an object's member, or of a list's item. */
  at(key: string | number): ValueType {
    const declared = this.#derived.get(`${typeof key} ${key} true`);
    if (declared) return declared;
    const isItem = typeof key === "number";
    const containers = this.variants.filter((it) => kindsOf(it).length === 0 || kindsOf(it).includes(isItem ? "array" : "object"));
    const own = (it: JsonSchema) => (isItem ? it.prefixItems?.[key] : declares(it, key) ? it.properties?.[key] : undefined);
    const isDeclared = containers.some(own);
    return this.#derive(`${typeof key} ${isDeclared ? key : ""} ${isDeclared}`, () => {
      const rest = (it: JsonSchema) => (kindsOf(it).length === 0 ? {} : isItem ? it.items : it.additionalProperties);
      const schemas = containers.map((it) => own(it) ?? rest(it)).filter((it) => typeof it === "object");
      return schemas.length > 0 ? schemas.flatMap((it) => variantsOf(it, this.root)) : [{}];
    });
  }

  /** The variants of a union that are most like an object: by its tags, its required members, and the number of known ones. */
  narrowedTo(members: Members): ValueType {
    if (this.#objects.length < 2 || !this.isKnown) return this;
    const scores = this.#objects.map((it) => this.#only([it]).#likeness(members));
    const best = Math.max(...scores);
    return this.#only(this.#objects.filter((_, at) => scores[at] === best));
  }

  /** The members that every variant requires, and that may be null. No field is stored for them then. */
  get requiredNullables(): readonly string[] {
    const isRequired = (name: string) => this.#objects.every((it) => it.required?.includes(name));
    const required = this.isKnown ? (this.#objects[0]?.required ?? []) : [];
    this.#requiredNullables ??= required.filter((name) => isRequired(name) && this.at(name).#isNullable);
    return this.#requiredNullables;
  }

  /**
   * Finds two kinds of members that validation has altered. A member is dropped if an earlier variant of a union accepts its object.
   * A required member is made up if the schema coerces `undefined`, as zod 3 does.
   */
  alteredMembers(input: unknown, output: unknown, path: Path = []): Complaint[] {
    if (!this.isKnown || !isContainer(input) || !isContainer(output)) return [];
    if (Array.isArray(input)) return input.flatMap((item, at) => this.at(at).alteredMembers(item, output[at], [...path, at]));
    const type = this.narrowedTo(input);
    return Object.keys({ ...input, ...output }).flatMap((name) => {
      const [given, result] = [input, output].map((it) => valueAt(it, [name]));
      const place = [...path, name];
      const isOfVariant = type !== this && type.#objects.every((it) => declares(it, name));
      if (isOfVariant && given !== undefined && !Object.hasOwn(output, name)) return [{ path: place, message: DROPPED }];
      const isCoerced = given === undefined && (result === "undefined" || result === false);
      if (isCoerced && type.#requires(name)) return [{ path: place, message: "it is missing" }];
      return type.at(name).alteredMembers(given, result, place);
    });
  }

  /** Finds the members that validation has dropped where the type is unknown. An earlier variant of a union may have done that. */
  droppedWithoutType(input: unknown, output: unknown, path: Path = []): Complaint[] {
    if (!isContainer(input) || typeof output !== "object" || output === null) return [];
    const isList = Array.isArray(input);
    const type = isList ? this : this.narrowedTo(input);
    return Object.entries(input).flatMap(([name, given]) => {
      const place = [...path, name];
      if (name in output) return type.at(isList ? Number(name) : name).droppedWithoutType(given, (output as Members)[name], place);
      return this.isKnown || isList || given === undefined ? [] : [{ path: place, message: DROPPED_BY_UNKNOWN }];
    });
  }

  #requires(name: string): boolean {
    return this.#objects.every((it) => it.required?.includes(name) && it.properties?.[name]?.default === undefined);
  }

  get #isNullable(): boolean {
    return this.variants.some((it) => kindsOf(it).includes("null"));
  }

  #only(objects: JsonSchema[]): ValueType {
    return this.#derive(`variants ${objects.map((it) => this.#objects.indexOf(it))}`, () => objects);
  }

  /** Scores the only variant of this type. Matching tags count most, then the required members, then the number of known ones. */
  #likeness(members: Members): number {
    const [variant = {}] = this.#objects;
    const known = Object.keys(members).filter((name) => declares(variant, name));
    const hasTags = known.every((name) => this.at(name).#mayEqual(members[name]));
    const isComplete = (variant.required ?? []).every((name) => Object.hasOwn(members, name) || this.at(name).#isNullable);
    return Number(hasTags) * 2 ** 40 + Number(isComplete) * 2 ** 20 + known.length;
  }

  /** False if the type consists of literals, and the value is none of them. */
  #mayEqual(value: unknown): boolean {
    const literals = this.variants.map(literalsOf);
    if (literals.includes(undefined) || value === null || value === undefined) return true;
    return !isContainer(value) && literals.flat().some((it) => String(it) === String(value));
  }

  #derive(name: string, variants: () => JsonSchema[]): ValueType {
    const type = this.#derived.get(name) ?? new ValueType(variants(), this.root);
    this.#derived.set(name, type);
    return type;
  }
}

/** Resolves references, unions and intersections. `outer` has the schemas that are being resolved, since one may refer to itself. */
function variantsOf(schema: JsonSchema, root: JsonSchema, outer: JsonSchema[] = []): JsonSchema[] {
  if (outer.includes(schema)) return [];
  const resolve = (it: JsonSchema) => variantsOf(it, root, [...outer, schema]);
  if (schema.$ref) return resolve(valueAt(root, schema.$ref.split("/").slice(1)) ?? {});
  if (schema.allOf) return schema.allOf.map(resolve).reduce((all, next) => all.flatMap((one) => next.map((other) => intersection(one, other))));
  return (schema.anyOf ?? schema.oneOf)?.flatMap(resolve) ?? [schema];
}

function intersection(one: JsonSchema, other: JsonSchema): JsonSchema {
  return { ...one, ...other, properties: { ...one.properties, ...other.properties }, required: [one.required ?? [], other.required ?? []].flat() };
}

function declares(variant: JsonSchema, name: string): boolean {
  return Object.hasOwn(variant.properties ?? {}, name);
}

function literalsOf(variant: JsonSchema): unknown[] | undefined {
  return "const" in variant ? [variant.const] : variant.enum;
}

/** Empty if the variant allows any kind. */
function kindsOf(variant: JsonSchema): string[] {
  return [variant.type ?? literalsOf(variant)?.map(kindOf) ?? []].flat().map((it) => (it === "integer" ? "number" : it));
}

function kindOf(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "array";
  if (types.isUint8Array(value)) return "bytes";
  return types.isDate(value) ? "date" : typeof value;
}
