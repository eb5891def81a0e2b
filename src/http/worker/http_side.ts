/**
 * The thread of the HTTP port. It opens the port when the node says so, and stands for the node behind it.
 *
 * @module
 */
import { AccessPolicy, type Grant } from "../../auth/mod.ts";
import type { ClusterAdviser } from "../../diagnostics/mod.ts";
import { loadSha256 } from "../../platform/deno/mod.ts";
import { Refusal } from "../http_error.ts";
import { type Door, type NodeBehindDoor, openDoor } from "../server.ts";
import type { DoorFunctions, NodeFunctions, Pem } from "./contract.ts";
import { Pipes } from "./pipes.ts";
import { Calls, type Channel } from "./rpc.ts";

/** While a node hangs, those who wait for it must not pile up. Anybody may ask for its health. */
const LIMIT_MS = 5_000;

/** @param channel leads to the thread that calls `openDoorIn` */
export function serveDoor(channel: Channel, advise: ClusterAdviser | undefined): void {
  // A promise, so that a token that is taken back while the port opens does not count for ever.
  let access: Promise<AccessPolicy> | undefined;
  let certificate: CopiedCertificate | undefined;
  let door: Door | undefined;
  const pipes: Pipes = new Pipes((pipe, event) => calls.send("pipe", pipe, event));
  const calls = new Calls<DoorFunctions, NodeFunctions>(channel, {
    async open(plan, grants, pem) {
      access = policyOf(grants);
      certificate = pem && new CopiedCertificate(pem);
      door = await openDoor(plan, { ...nodeBehind(calls, pipes), certificate, access: await access }, advise);
    },
    replaceGrants: async (grants) => (await access)?.replace(grants),
    renew: (pem) => certificate?.renew(pem),
    pipe: pipes.handle,
    close: async () => await door?.close(),
  });
}

async function policyOf(grants: readonly Grant[] | undefined): Promise<AccessPolicy> {
  return new AccessPolicy(grants && { grants, sha256: await loadSha256() });
}

function nodeBehind(
  calls: Calls<DoorFunctions, NodeFunctions>,
  pipes: Pipes,
): Omit<NodeBehindDoor, "access" | "certificate"> {
  let pipeCount = 0;
  return {
    tell: (sentence, details) => calls.send("tell", sentence, details),
    ping: sharedQuestion(() => calls.ask("ping")),
    figures: sharedQuestion(() => calls.ask("figures")),
    recent: sharedQuestion(() => calls.ask("recent")),
    async connect() {
      const pipe = ++pipeCount;
      const end = pipes.open(pipe);
      if (await calls.ask("connect", pipe)) return end;
      end.close();
    },
  };
}

/** The certificate of the node, as its thread has last told it. */
class CopiedCertificate implements Pem {
  cert: string;
  key: string;
  ca: string;
  readonly #listeners = new Set<() => void>();

  constructor({ cert, key, ca }: Pem) {
    [this.cert, this.key, this.ca] = [cert, key, ca];
  }

  renew({ cert, key, ca }: Pem): void {
    [this.cert, this.key, this.ca] = [cert, key, ca];
    for (const changed of this.#listeners) changed();
  }

  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }
}

/**
 * A question to the node's thread that all share who ask while it is under way. So a flood does not reach the node.
 *
 * After `limitMs` without an answer, the returned function rejects with a {@linkcode Refusal} until that comes.
 */
export function sharedQuestion<Answer>(
  ask: () => Promise<Answer>,
  limitMs = LIMIT_MS,
): () => Promise<Answer> {
  let shared: Promise<Answer> | undefined;
  return () =>
    shared ??= new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        reject(
          new Refusal(
            "overloaded",
            `the node has not answered for ${limitMs / 1_000} s; does its disk hang?`,
          ),
        );
      }, limitMs);
      void ask().finally(() => {
        clearTimeout(timer);
        shared = undefined;
      }).then(resolve, reject);
    });
}
