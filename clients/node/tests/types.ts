// What the type checker must know of a typed stream. Nothing here runs.

import { Client } from "weir-client";
import { z } from "zod";

const mails = new Client().stream("mails", z.object({ to: z.string(), tries: z.number().default(1) }));
void mails.append({ to: "ada" });
// @ts-expect-error: `to` is text.
void mails.append({ to: 7 });
void mails.group("g").work((job) => job.data.tries.toFixed());
// @ts-expect-error: there is no such member.
void mails.group("g").workInBatches((jobs) => jobs.map((job) => job.data.from));
// An option may be undefined, also with `exactOptionalPropertyTypes`.
void mails.follow({ after: process.env.AFTER, until: { tries: 3 }, onInvalid: (error) => error.entry?.get("kind") });
