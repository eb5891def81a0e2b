/**
 * The `ping`, `snapshot`, `member` and `leader transfer` commands.
 *
 * @module
 */
import {
  FailedPreconditionError,
  formatServerAddress,
  type MemberAddress,
  type MembersResponse,
  pause,
  runtimePlatform,
} from "../../../client/mod.ts";
import { probeOptions } from "../client/client_targets.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { clusterAdvice } from "../../hints.ts";
import { jsonLine, snakeCase } from "../../formats/json.ts";
import { formatSize } from "../../formats/render.ts";
import { table } from "../../terminal/table.ts";
import { parseMemberAddress, parseMemberId } from "../../values.ts";
import { createWaitNotice } from "../../wait_notice.ts";

/** Few and far apart, because each attempt holds up writes. */
const TRANSFER_ATTEMPTS = 4;
const TRANSFER_PAUSE_MS = 750;
const TRANSIENT_TRANSFER_REASONS = ["transferTimeout", "transferInProgress", "unreachableNode"];

export async function ping({ client, io, isJson }: ActionContext): Promise<number> {
  const { node, role, leader } = await client.ping();
  io.out(
    isJson
      ? jsonLine({ node, role: snakeCase(role), leader: leader === 0 ? null : leader })
      : `pong from node ${node}, ${role}; ${leader === 0 ? "no known leader" : `leader is node ${leader}`}\n`,
  );
  return EXIT_CODES.success;
}

export async function snapshot({ client, io, isJson, args }: ActionContext): Promise<number> {
  // Snapshots have a long timeout, so fail fast if no node is reachable.
  await client.ping(probeOptions(args));
  const { node, index, totalBytes } = await client.snapshot();
  io.out(
    isJson
      ? jsonLine({ node, index, bytes: totalBytes })
      : `node ${node} has a snapshot at index ${index}, ${formatSize(totalBytes)}\n`,
  );
  return EXIT_CODES.success;
}

export async function members(context: ActionContext): Promise<number> {
  return printMembers(context, await context.client.members());
}

export async function register(context: ActionContext, words: readonly string[]): Promise<number> {
  const { client, io, isJson } = context;
  const [id, address] = parseMember(words);
  const after = await client.register(id, address);
  printMembers(context, after);
  const leader = after.members.find((member) => member.id === after.leader);
  if (!isJson && leader !== undefined) {
    const joinAt = formatServerAddress({ host: leader.host, port: leader.clientPort });
    // The member has been added, so a failure of this lookup must not fail the command.
    const machine = await client.status().then(({ machine }) => machine, () => undefined);
    const advice = clusterAdvice({ code: "learnerNotStarted", node: id, joinAt, machine });
    io.err(
      `added node ${id} as a learner. If it is not running yet, ${advice}. It becomes a voter once ` +
        "it has caught up\n",
    );
  }
  return EXIT_CODES.success;
}

export async function deregister(context: ActionContext, words: readonly string[]): Promise<number> {
  const [word = ""] = words;
  return printMembers(context, await context.client.deregister(parseMemberId(word)));
}

export async function move(context: ActionContext, words: readonly string[]): Promise<number> {
  const [id, address] = parseMember(words);
  return printMembers(context, await context.client.move(id, address));
}

export async function transfer(context: ActionContext, words: readonly string[]): Promise<number> {
  const { client, io, isJson } = context;
  const [word] = words;
  const to = word === undefined ? 0 : parseMemberId(word);
  // Without a target, a retry could move leadership twice, and back to where it was.
  const leader = to === 0 ? (await client.transfer()).leader : await transferWithRetries(context, to);
  io.out(isJson ? jsonLine({ leader }) : `leader is node ${leader}\n`);
  return to === 0 || leader === to ? EXIT_CODES.success : EXIT_CODES.failure;
}

/** A leader abandons a transfer after about one election timeout, which a single slow fsync can exceed. */
async function transferWithRetries(
  { client, io, args, timeoutMs }: ActionContext,
  to: number,
): Promise<number> {
  const platform = io.platform ?? runtimePlatform();
  const deadlineMs = platform.now() + timeoutMs;
  const remainingMs = () => Math.max(1, Math.ceil(deadlineMs - platform.now()));
  const notify = createWaitNotice(io, args);
  let unknownOutcome: FailedPreconditionError | undefined;
  for (let attempt = 1;; attempt++) {
    const isLast = () => attempt === TRANSFER_ATTEMPTS || remainingMs() < 2 * TRANSFER_PAUSE_MS;
    try {
      const { leader } = await client.transfer(to, { timeoutMs: attempt === 1 ? timeoutMs : remainingMs() });
      if (leader === to || isLast()) return leader;
      notify(`node ${leader} was elected instead of node ${to}`);
    } catch (error) {
      const isTransient = error instanceof FailedPreconditionError &&
        TRANSIENT_TRANSFER_REASONS.includes(error.reason);
      if (!isTransient || isLast()) throw unknownOutcome ?? error;
      if (error.mayHaveTakenEffect) unknownOutcome = error;
      notify(error.message);
    }
    await pause(platform, TRANSFER_PAUSE_MS);
  }
}

function parseMember([id = "", address = ""]: readonly string[]): [number, MemberAddress] {
  return [parseMemberId(id), parseMemberAddress("HOST:PEER:CLIENT", address)];
}

function printMembers({ io, isJson }: ActionContext, { members }: MembersResponse): number {
  io.out(
    isJson
      ? jsonLine(members.map(({ id, host, peerPort, clientPort, role }) => (
        { node: id, host, peer_port: peerPort, client_port: clientPort, role }
      )))
      : table(
        ["node", "host", "peer port", "client port", "role"],
        members.map(({ id, host, peerPort, clientPort, role }) => {
          const cell = role === "voter" ? role : { text: role, style: "warning" as const };
          return [id, host, peerPort, clientPort, cell];
        }),
        io,
      ),
  );
  return EXIT_CODES.success;
}
