/**
 * The client's commands for nodes: `ping`, `snapshot`, `members`, `register`, `deregister`, `move` and `transfer`.
 *
 * @module
 */
import { type MemberAddress, type MembersResponse, nameOf } from "../../../client/mod.ts";
import { firstAnswerOptions } from "../client/client_targets.ts";
import type { ActionContext } from "../client/client_context.ts";
import { EXIT_CODES } from "../../errors.ts";
import { clusterAdviceOf } from "../../hints.ts";
import { jsonLine, snakeCase } from "../../formats/json.ts";
import { sizeOf } from "../../formats/render.ts";
import { table } from "../../terminal/table.ts";
import { memberAddress, memberId } from "../../values.ts";

export async function ping({ client, io, isJson }: ActionContext): Promise<number> {
  const { node, role, leader } = await client.ping();
  io.out(
    isJson
      ? jsonLine({ node, role: snakeCase(role), leader: leader === 0 ? null : leader })
      : `pong from node ${node}, ${role}; ${leader === 0 ? "it knows no leader" : `node ${leader} leads`}\n`,
  );
  return EXIT_CODES.done;
}

export async function snapshot({ client, io, isJson, given }: ActionContext): Promise<number> {
  // A snapshot may take long. Nobody should wait that long to hear that no node answers.
  await client.ping(firstAnswerOptions(given));
  const { node, index, totalBytes } = await client.snapshot();
  io.out(
    isJson
      ? jsonLine({ node, index, bytes: totalBytes })
      : `node ${node} has a snapshot up to entry ${index}, ${sizeOf(totalBytes)}\n`,
  );
  return EXIT_CODES.done;
}

export async function members(context: ActionContext): Promise<number> {
  return tellMembers(context, await context.client.members());
}

export async function register(context: ActionContext, words: readonly string[]): Promise<number> {
  const { client, io, isJson } = context;
  const [id, address] = memberOf(words);
  const after = await client.register(id, address);
  tellMembers(context, after);
  const leader = after.members.find((member) => member.id === after.leader);
  if (!isJson && leader !== undefined) {
    const joinAt = nameOf({ host: leader.host, port: leader.clientPort });
    // The node is registered: that must not look as if it had failed, only because this question does.
    const machine = await client.status().then(({ machine }) => machine, () => undefined);
    const advice = clusterAdviceOf({ code: "learnerNotBegun", node: id, joinAt, machine });
    io.err(
      `node ${id} is a learner now. If it does not run yet, ${advice}. It becomes a voter when it has caught up\n`,
    );
  }
  return EXIT_CODES.done;
}

export async function deregister(context: ActionContext, words: readonly string[]): Promise<number> {
  const [word = ""] = words;
  return tellMembers(context, await context.client.deregister(memberId(word)));
}

export async function move(context: ActionContext, words: readonly string[]): Promise<number> {
  const [id, address] = memberOf(words);
  return tellMembers(context, await context.client.move(id, address));
}

export async function transfer(
  { client, io, isJson }: ActionContext,
  words: readonly string[],
): Promise<number> {
  const [word] = words;
  const to = word === undefined ? 0 : memberId(word);
  const { leader } = await client.transfer(to);
  io.out(isJson ? jsonLine({ leader }) : `node ${leader} leads\n`);
  return to === 0 || leader === to ? EXIT_CODES.done : EXIT_CODES.no;
}

function memberOf([id = "", address = ""]: readonly string[]): [number, MemberAddress] {
  return [memberId(id), memberAddress("HOST:PEER:CLIENT", address)];
}

function tellMembers({ io, isJson }: ActionContext, { members }: MembersResponse): number {
  io.out(
    isJson
      ? jsonLine(members.map(({ id, host, peerPort, clientPort, role }) => (
        { node: id, host, peer_port: peerPort, client_port: clientPort, role }
      )))
      : table(
        ["node", "host", "peer port", "client port", "role"],
        members.map(({ id, host, peerPort, clientPort, role }) => {
          const cell = role === "voter" ? role : { text: role, meaning: "unsettled" as const };
          return [id, host, peerPort, clientPort, cell];
        }),
        io,
      ),
  );
  return EXIT_CODES.done;
}
