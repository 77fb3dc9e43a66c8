// The stubs and messages of the protos.

import { loadPackageDefinition } from "@grpc/grpc-js";
import { fromJSON, type MessageTypeDefinition } from "@grpc/proto-loader";
import type { ProtoGrpcType as Calls } from "./generated/calls";
import type { ProtoGrpcType as Cluster } from "./generated/cluster";
import type { ProtoGrpcType as Groups } from "./generated/groups";
import type { ProtoGrpcType as Reads } from "./generated/reads";
import { schema } from "./generated/schema";
import type { ProtoGrpcType as Streams } from "./generated/streams";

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
