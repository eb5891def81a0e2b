/**
 * A node as its console and its metrics see it.
 *
 * @module
 */
import type { ClusterConfig } from "../config/mod.ts";
import type { Narrator } from "../observability/console/mod.ts";
import type { NodeInside } from "../observability/metrics/mod.ts";
import type { HostFacts } from "../replica/mod.ts";
import type { DurableStorage } from "../storage/durable_storage.ts";
import type { ClientListener } from "./clients/client_listener.ts";
import type { PeerLinks } from "./peers/peer_links.ts";
import type { PeerListener } from "./peers/peer_listener.ts";
import type { Timers } from "./platform.ts";
import type { TurnWatch } from "./loop/stall_detector.ts";

export interface InsideParts {
  readonly replica: NodeInside["replica"];
  readonly narrator: Narrator;
  readonly directory: Pick<DurableStorage, "logBytes">;
  readonly links: Pick<PeerLinks, "reports" | "lostMessageCount">;
  readonly watch: Pick<TurnWatch, "longCount">;
  readonly peerListener: Pick<PeerListener, "counts" | "memory">;
  readonly clientListener: Pick<ClientListener, "counts" | "memory" | "refusals">;
}

export function insideOf(
  config: ClusterConfig,
  timers: Pick<Timers, "now">,
  hostFacts: () => HostFacts,
  { replica, narrator, directory, links, watch, peerListener, clientListener }: InsideParts,
): NodeInside {
  return {
    replica,
    narrator,
    config,
    clusterId: config.clusterId,
    now: () => timers.now(),
    uptimeMs: () => hostFacts().uptimeMs,
    links: () => links.reports(),
    lostMessageCount: () => links.lostMessageCount,
    refusalsAtDoor: clientListener.refusals,
    connectionCounts: () => ({ clients: clientListener.counts.open, peers: peerListener.counts.open }),
    doors: () => ({ client: clientListener.counts, peer: peerListener.counts }),
    logBytes: () => directory.logBytes,
    longTurnCount: () => watch.longCount,
    memory: () => [...clientListener.memory, ...peerListener.memory],
  };
}
