// Chooses among the readings of an entry where the types of its members leave several.
//
// First each value that the schema refuses gets its next reading. A lenient schema accepts wrong readings, too, but it changes them.
// So a value that the schema has changed then gets a reading that it leaves as it is. If it has none, the result counts only if it
// doesn't depend on the reading.

import { types } from "node:util";
import { type Choice, type Choices, Draft, keyOf, type Ambiguity } from "./readings";
import { complaintsOf, type Issue, pathOf, type Schema, type Validated, validate } from "./schema";
import { ValueType } from "./value-type";
import { differenceOf, isContainer, valueAt } from "./values";

/** Bounds the work for an entry. Only a union of objects whose types are unknown needs more than five. */
const ATTEMPTS_MAX = 1000;

/** The most values of such a union whose readings are combined. */
const COMBINED_MAX = 16;

interface Accepted<Output> {
  readonly draft: Draft;
  readonly value: Output;
}

export class Decoder<Output> {
  readonly #type: ValueType;

  constructor(private readonly schema: Schema<unknown, Output>, private readonly fields: Record<string, Buffer>) {
    this.#type = ValueType.of(schema);
  }

  read(): Validated<Output> {
    const found = this.#findAccepted();
    if ("issues" in found) return found;
    let accepted = found;
    const issues: Issue[] = [];
    for (const group of groupsOf([...found.draft.places.values()].filter((place) => !isKept(place, found)))) {
      const others = this.#otherReadings(group, accepted);
      const better = others.find((other) => group.every(({ path }) => isKept(other.draft.places.get(keyOf(path)), other)));
      if (better) accepted = better;
      else issues.push(...doubtsOf(group, accepted, others));
    }
    issues.push(...this.#type.alteredMembers(accepted.draft.data, accepted.value));
    return issues.length > 0 ? { issues } : { value: accepted.value };
  }

  #findAccepted(): Accepted<Output> | { issues: Issue[] } {
    const untried = new Map<string, Iterator<Choice[], undefined>>();
    const reasons = new Map<string, Issue>();
    let draft = new Draft(this.fields, this.#type, new Map());
    let validated = validate(this.schema, draft.data);
    for (let attempts = 1; validated.issues; attempts++) {
      const issues = new Map(Array.from(validated.issues, (issue) => [keyOf(pathOf(issue)), issue]));
      const changes: Choice[] = [];
      for (const [key, issue] of issues) {
        // A complaint about the type may only concern a wrong reading.
        if (!reasons.has(key) || !isAboutType(issue)) reasons.set(key, issue);
        if (!untried.has(key)) untried.set(key, changesFor(issue, draft));
        changes.push(...(untried.get(key)?.next().value ?? []));
      }
      if (changes.length === 0 || attempts === ATTEMPTS_MAX) return { issues: [...issues].map(([key, issue]) => reasons.get(key) ?? issue) };
      draft = this.#draftWith(draft.choices, changes);
      validated = this.#try(draft) ?? validated;
    }
    return { draft, value: validated.value };
  }

  /** What the schema accepts if these places, which have the same readings, take another one. */
  #otherReadings(group: Ambiguity[], { draft: { choices } }: Accepted<Output>): Accepted<Output>[] {
    const numbers = [...(group[0]?.readings.keys() ?? [])].filter((it) => it !== group[0]?.chosen);
    return numbers.flatMap((chosen) => {
      const draft = this.#draftWith(choices, group.map(({ path }) => ({ path, chosen })));
      const validated = this.#try(draft);
      return validated && !validated.issues ? [{ draft, value: validated.value }] : [];
    });
  }

  #draftWith(choices: Choices, changes: Choice[]): Draft {
    return new Draft(this.fields, this.#type, new Map([...choices, ...changes.map((it) => [keyOf(it.path), it] as const)]));
  }

  /** Undefined if the schema throws, as a transform may for a reading that it doesn't expect. */
  #try(draft: Draft): Validated<Output> | undefined {
    try {
      return validate(this.schema, draft.data);
    } catch {
      return undefined;
    }
  }
}

function isAboutType(issue: Issue): boolean {
  return !("code" in issue) || ["invalid_type", "invalid_union", "domain", "union"].includes(String(issue.code));
}

/** The other readings of the values that an issue concerns, in each combination. Missing members become null together. */
function* changesFor(issue: Issue, draft: Draft): Generator<Choice[], undefined> {
  const places = [...new Set(complaintsOf(issue).flatMap(({ path }) => draft.placeAt(path) ?? []))];
  const missing = places.filter((it) => it.readings[0] === undefined);
  const present = places.filter((it) => it.readings[0] !== undefined).slice(0, COMBINED_MAX);
  const groups = [...present.map((it) => [it]), ...(missing.length > 0 ? [missing] : [])];
  const lasts = groups.map(([first]) => (first?.readings.length ?? 1) - 1);
  for (let sum = 1; sum <= sumOf(lasts); sum++) {
    for (const numbers of withSum(lasts, sum)) yield groups.flatMap((group, at) => group.map(({ path }) => ({ path, chosen: numbers[at] ?? 0 })));
  }
}

/** Each list of numbers that has this sum, and no number above its counterpart in `lasts`. */
function* withSum([last, ...rest]: number[], sum: number): Generator<number[]> {
  if (last === undefined) return yield [];
  for (let first = Math.min(last, sum); first >= Math.max(sum - sumOf(rest), 0); first--) {
    for (const others of withSum(rest, sum - first)) yield [first, ...others];
  }
}

function sumOf(numbers: number[]): number {
  return numbers.reduce((sum, it) => sum + it, 0);
}

/** The items of a list change their readings together, so that a long list needs few attempts. */
function groupsOf(places: Ambiguity[]): Ambiguity[][] {
  const groups = new Map<string, Ambiguity[]>();
  for (const place of places) {
    const key = keyOf([...place.path.map((it) => (typeof it === "number" ? 0 : it)), typeof place.readings[0], place.chosen]);
    const group = groups.get(key) ?? [];
    group.push(place);
    groups.set(key, group);
  }
  return [...groups.values()];
}

/** Whether the schema has left the chosen reading as it is. A default for a missing member changes nothing that the entry has. */
function isKept(place: Ambiguity | undefined, { value }: Accepted<unknown>): boolean {
  if (!place) return false;
  const reading = place.readings[place.chosen];
  const result = valueAt(value, place.path);
  const isDropped = result === undefined && (reading === null || place.path.length > 1);
  return reading === undefined || isDropped || (isContainer(reading) ? typeof result === "object" : !differenceOf(reading, result));
}

/** For values that the schema changes in every reading: an issue for each one whose result may be wrong. */
function doubtsOf(group: Ambiguity[], accepted: Accepted<unknown>, others: Accepted<unknown>[]): Issue[] {
  return group.flatMap(({ path, readings, chosen, isTypeKnown }) => {
    const result = valueAt(accepted.value, path);
    if (readings[chosen] === null && isCoercedNull(result)) return [{ path, message: "it is missing or null" }];
    if (typeof readings[0] === "bigint" && typeof result === "number" && String(result) !== String(readings[0])) {
      return [{ path, message: "a number would round it; declare a bigint" }];
    }
    const isText = (other: Accepted<unknown>) => typeof valueAt(other.draft.data, path) === "string";
    const asText = isTypeKnown || path.length > 1 ? undefined : others.find(isText);
    return asText && differenceOf(asText.value, accepted.value) ? [{ path, message: "the schema takes it as text and as JSON, with different results; give it one type" }] : [];
  });
}

function isCoercedNull(result: unknown): boolean {
  return types.isDate(result) ? result.getTime() === 0 : [0, false, "null"].includes(result as never);
}
