// The part of Standard Schema that Weir uses, and the issues that schemas report.

/** Zod, Valibot and ArkType have this interface. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validated<Output> | Promise<Validated<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type Validated<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export type Path = readonly PropertyKey[];

/** An issue with its whole path. */
export interface Complaint {
  readonly message: string;
  readonly path: Path;
}

/** Where zod 4 and ArkType, zod 3, and Valibot keep the issues of a union's variants. The standard has no place for them. */
interface UnionIssue extends Issue {
  readonly errors?: readonly (Issue | Issue[])[];
  readonly unionErrors?: readonly { readonly issues: Issue[] }[];
  readonly issues?: readonly Issue[];
}

export function validate<Output>(schema: Schema<unknown, Output>, value: unknown): Validated<Output> {
  const validated = schema["~standard"].validate(value);
  if (!("then" in validated)) return validated;
  // Zod also returns a promise if a check has thrown.
  validated.catch(() => {});
  throw new TypeError("the schema of a stream must neither be asynchronous nor throw");
}

export function pathOf(issue: Issue): Path {
  return Array.from(issue.path ?? [], (it) => (typeof it === "object" ? it.key : it));
}

/** The issue itself, or for a union what each variant has against the value. */
export function complaintsOf(issue: Issue, path = pathOf(issue)): Complaint[] {
  const { errors, unionErrors, issues } = issue as UnionIssue;
  const inner = errors?.flat() ?? unionErrors?.flatMap((it) => it.issues) ?? issues ?? [];
  if (inner.length === 0) return [{ message: issue.message, path }];
  // Zod 3 and ArkType give the whole path, and the others only what follows the union's.
  const isWhole = unionErrors !== undefined || ("expected" in issue && errors !== undefined);
  return inner.flatMap((it) => complaintsOf(it, isWhole ? pathOf(it) : [...path, ...pathOf(it)]));
}

export function describe(issue: Issue): string {
  const texts = complaintsOf(issue).map(({ path, message }) => (path.length > 0 ? `${path.map(String).join(".")}: ${message}` : message));
  return [...new Set(texts)].join(", or ");
}
