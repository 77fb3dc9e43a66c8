// Loads the protos that the package carries.

import { join } from "node:path";
import { loadPackageDefinition } from "@grpc/grpc-js";
import { loadSync, type MessageTypeDefinition } from "@grpc/proto-loader";
import type { ProtoGrpcType as Cluster } from "./generated/cluster";
import type { ProtoGrpcType as Groups } from "./generated/groups";
import type { ProtoGrpcType as Streams } from "./generated/streams";

// The types are generated with the same options.
const options = { longs: String, enums: String, defaults: true, includeDirs: [join(__dirname, "proto")] };
const files = ["streams", "groups", "cluster"].map((name) => `weir/v1/${name}.proto`);

type Api = Streams & Groups & Cluster;

/** The stubs of the whole gRPC API. Numbers of 64 bits are strings in its responses. */
export const v1: Api["weir"]["v1"] = (loadPackageDefinition(loadSync(files, options)) as unknown as Api).weir.v1;

export interface ErrorInfo {
  reason: string;
  metadata: Record<string, string>;
}

export const details = loadSync(join(__dirname, "../details.proto"), options) as unknown as {
  Status: MessageTypeDefinition<never, { details: { type: string; value: Buffer }[] }>;
  ErrorInfo: MessageTypeDefinition<never, ErrorInfo>;
};
