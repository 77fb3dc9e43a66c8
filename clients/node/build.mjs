// Builds `dist`. npm runs it before it packs this folder, and when an application installs the folder itself.

import { execFileSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";

const PROTOS = "../../proto";
const FILES = ["streams", "groups", "reads", "calls", "cluster"].map((name) => `weir/v1/${name}.proto`);
// `src/protos.ts` loads the messages with the same options.
const TYPE_OPTIONS = ["--longs=String", "--enums=String", "--defaults", "--includeComments", "--grpcLib=@grpc/grpc-js"];

/** @type {(program: string, ...words: string[]) => void} */
const run = (program, ...words) => void execFileSync(program, words, { stdio: ["ignore", 2, 2] });

// npm only links a folder, and leaves out its dependencies. Its options for the application must not apply here.
if (!existsSync("node_modules/.bin/tsc")) {
  run("npm", "install", "--prefix=.", "--global=false", "--include=dev", "--ignore-scripts", "--silent", "--no-fund", "--no-audit");
}
run("node_modules/.bin/proto-loader-gen-types", ...TYPE_OPTIONS, "-I", PROTOS, "-O", "src/generated", "--", ...FILES);

// As source code, the protos also get into an application's bundle.
const { Root } = createRequire(import.meta.url)("protobufjs");
const root = new Root();
root.resolvePath = (/** @type {string} */ _, /** @type {string} */ file) => (file.startsWith("weir/") ? `${PROTOS}/${file}` : file);
root.loadSync([...FILES, "details.proto"]);
writeFileSync("src/generated/schema.ts", `export const schema: object = ${JSON.stringify(root)};\n`);

run("node_modules/.bin/tsc");
