// The stubs and messages of the protos.

import { loadPackageDefinition } from "@grpc/grpc-js";
import { fromJSON, type MessageTypeDefinition } from "@grpc/proto-loader";
import { type Long, wrappers } from "protobufjs";
import type { ProtoGrpcType as Calls } from "./generated/calls";
import type { ProtoGrpcType as Cluster } from "./generated/cluster";
import type { ProtoGrpcType as Groups } from "./generated/groups";
import type { ProtoGrpcType as Reads } from "./generated/reads";
import { schema } from "./generated/schema";
import type { ProtoGrpcType as Streams } from "./generated/streams";

// Making text of an id's two numbers took more than half the time of decoding an entry. This is protobufjs's hook for that step.
wrappers[".weir.v1.EntryId"] = {
  fromObject(object) {
    return this.fromObject(object);
  },
  toObject(message, options) {
    const { ms, seq } = message as unknown as Record<"ms" | "seq", Long | number>;
    return options?.longs === String && options.defaults ? { ms: textOf(ms), seq: textOf(seq) } : this.toObject(message, options);
  },
};

/** Below 2 ** 53, a number is exact. */
function textOf(long: Long | number): string {
  return typeof long === "object" && long.high >>> 21 === 0 ? String(long.high * 2 ** 32 + (long.low >>> 0)) : String(long);
}

// The types are generated with the same options.
const definitions = fromJSON(schema, { longs: String, enums: String, defaults: true });

type Api = Streams & Groups & Reads & Calls & Cluster;

/** The stubs of the whole gRPC API. Numbers of 64 bits are strings in its responses. */
export const v1: Api["weir"]["v1"] = (loadPackageDefinition(definitions) as unknown as Api).weir.v1;

export interface ErrorInfo {
  reason: string;
  metadata: Record<string, string>;
}

export const details = definitions as unknown as {
  Status: MessageTypeDefinition<never, { details: { type: string; value: Buffer }[] }>;
  ErrorInfo: MessageTypeDefinition<never, ErrorInfo>;
};
