// `Node`: the connection to one node.

import { BlockList, isIP, Socket } from "node:net";
import { checkServerIdentity } from "node:tls";
import { type ChannelOptions, connectivityState, credentials, type Interceptor } from "@grpc/grpc-js";
import type { CallsClient } from "./generated/weir/v1/Calls";
import type { ClusterClient } from "./generated/weir/v1/Cluster";
import type { GroupsClient } from "./generated/weir/v1/Groups";
import type { ReadsClient } from "./generated/weir/v1/Reads";
import type { StreamsClient } from "./generated/weir/v1/Streams";
import { closeUnansweredHandshakes } from "./handshake";
import { v1 } from "./protos";

/** Above the largest entry that a node can be configured for. */
export const MESSAGE_BYTES_MAX = 72 << 20;

export const PING_TIMEOUT_MS = 5000;

const CHANNEL_OPTIONS = {
  "grpc.max_receive_message_length": MESSAGE_BYTES_MAX,
  // Only a ping shows that the node of a call without a deadline is frozen.
  "grpc.keepalive_time_ms": 2000,
  "grpc.keepalive_timeout_ms": PING_TIMEOUT_MS,
  "grpc.max_reconnect_backoff_ms": 1000,
  // A node that restarts may get a new address. By default, its name is looked up only every 30 s.
  "grpc.dns_min_time_between_resolutions_ms": 500,
  // One name may stand for all nodes, and a new connection must not always go to the first.
  "grpc.service_config": JSON.stringify({ loadBalancingConfig: [{ pick_first: { shuffleAddressList: true } }] }),
  // Otherwise a new channel would share the connection of an old one.
  "grpc.use_local_subchannel_pool": 1,
  // Closes the connections that only a burst has needed.
  "grpc.client_idle_timeout_ms": 60_000,
};

/** In the order in which grpc-js reads them. */
const PROXY_VARIABLES = ["grpc_proxy", "https_proxy", "http_proxy"];

const LOOPBACK = new BlockList();
LOOPBACK.addSubnet("127.0.0.0", 8);
LOOPBACK.addAddress("::1", "ipv6");

/** Certificates in PEM. Without `ca`, the usual public authorities are trusted. */
export interface Tls {
  ca?: Buffer | undefined;
  cert?: Buffer | undefined;
  key?: Buffer | undefined;
}

/** The generated stubs for one node. */
export interface Node {
  address: string;
  streams: StreamsClient;
  groups: GroupsClient;
  reads: ReadsClient;
  calls: CallsClient;
  cluster: ClusterClient;
}

export function connect(address: string, tls: Tls | undefined, proxy: boolean, interceptors: Interceptor[]): Node {
  const host = hostOf(address);
  const options: ChannelOptions = { ...CHANNEL_OPTIONS, "grpc.enable_http_proxy": Number(proxy && mayUseProxy(address)) };
  let security = credentials.createInsecure();
  if (tls) {
    // grpc-js sends the host as the server's name, and Node.js 26 throws if that is an IP address. The certificate must
    // still be for the host.
    if (isIP(host)) options["grpc.ssl_target_name_override"] = "weir.invalid";
    security = credentials.createSsl(tls.ca, tls.key, tls.cert, {
      checkServerIdentity: (name, certificate) => checkServerIdentity(isIP(host) ? host : name, certificate),
    });
  }
  closeUnansweredHandshakes(security);
  const streams = new v1.Streams(address, security, { ...options, interceptors });
  const shared = { channelOverride: streams.getChannel(), interceptors };
  const groups = new v1.Groups(address, security, shared);
  const reads = new v1.Reads(address, security, shared);
  return { address, streams, groups, reads, calls: new v1.Calls(address, security, shared), cluster: new v1.Cluster(address, security, shared) };
}

/** For calls in the background. If a host never answers, grpc-js keeps the program running for minutes while it connects. */
export function acceptsConnections({ address, streams }: Node, timeoutMs: number): boolean | Promise<boolean> {
  if (streams.getChannel().getConnectivityState(false) === connectivityState.READY) return true;
  const socket = new Socket().unref();
  const accepted = new Promise<boolean>((resolve) => {
    socket.setTimeout(timeoutMs, () => resolve(false)).on("error", () => resolve(false));
    socket.connect(Number(address.slice(address.lastIndexOf(":") + 1)), hostOf(address), () => resolve(true));
  });
  // An invalid port throws.
  return accepted.catch(() => false).finally(() => socket.destroy());
}

/** The end of the message for a node that has not answered. Empty without a proxy. */
export function proxyHint(address: string): string {
  const name = PROXY_VARIABLES.find((it) => process.env[it]);
  if (!name || !mayUseProxy(address)) return "";
  const withoutPassword = process.env[name]?.split("@").at(-1);
  return ` (\`${name}\` names the proxy ${withoutPassword}; \`no_proxy\` or \`proxy: false\` bypass it)`;
}

/** A proxy would take a loopback address for its own. */
function mayUseProxy(address: string): boolean {
  const host = hostOf(address);
  return isIP(host) ? !LOOPBACK.check(host, isIP(host) === 6 ? "ipv6" : "ipv4") : host.toLowerCase() !== "localhost";
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).replace(/^\[|\]$/g, "");
}
