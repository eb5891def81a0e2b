/**
 * What the guide says once the user has done what a lesson's "Your turn" asks for.
 *
 * @module
 */
import type { Caption, Frame } from "./recording.ts";

/** One of the user's actions, such as "crash 2". */
export interface Command {
  readonly atMs: number;
  readonly command: string;
}

/** The user's latest put. */
interface Put {
  /** The state in which it was sent. */
  readonly sent: Frame;
  readonly isPending: boolean;
  readonly hasSucceeded: boolean;
  /** Whether the user has dropped a message since. */
  readonly hasDrop: boolean;
}

/** Describes what came of a lesson's task, or returns undefined if `frame` does not show it done. */
export type Review = (frame: Frame, put: Put | undefined) => string | undefined;

const PLAY = "Press Play (▶)";

/** Returns a caption for each change of the review. Its text is empty once the user has moved on. */
export function reviewRun(review: Review, frames: readonly Frame[], commands: readonly Command[]): Caption[] {
  const captions: Caption[] = [];
  const findLastMs = (verb: string, upToMs: number) =>
    commands.findLast(({ atMs, command }) => atMs <= upToMs && command.startsWith(`${verb} `))?.atMs ?? -1;
  let sent: Frame | undefined;
  for (const frame of frames) {
    const putMs = findLastMs("put", frame.atMs);
    if (putMs > (sent?.atMs ?? -1)) sent = frame;
    const operation = frame.operations.findLast(({ text }) => text.startsWith("put "));
    const put = sent && operation && {
      sent,
      isPending: operation.result === "pending",
      hasSucceeded: operation.hasSucceeded,
      hasDrop: findLastMs("drop", frame.atMs) >= putMs,
    };
    const text = review(frame, put) ?? "";
    if (text !== (captions.at(-1)?.text ?? "")) captions.push({ atMs: frame.atMs, text });
  }
  return captions;
}

function hasMajority({ nodes }: Frame): boolean {
  return 2 * nodes.filter(({ role }) => role !== "down").length > nodes.length;
}

/** Reviews a crash of node 1, the first leader. */
export const reviewCrash: Review = (frame) => {
  if (frame.nodes[0]?.role !== "down" || !hasMajority(frame)) return undefined;
  const leader = frame.nodes.find(({ role }) => role === "leader");
  return leader === undefined
    ? `Node 1 is down, so its heartbeats have stopped. ${PLAY} and watch the rings run out.`
    : `Node 1 crashed, and the others elected node ${leader.id} as the leader of term ${leader.currentTerm}.`;
};

/** Reviews a put while a majority is down. */
export const reviewMinority: Review = (frame, put) => {
  if (put === undefined || hasMajority(put.sent)) return undefined;
  if (put.hasSucceeded) return "The put was committed once a majority was running again.";
  if (!put.isPending) {
    return "The put found no majority, and the client gave up. Its outcome is unknown, since an entry that is in a log may still be committed.";
  }
  return hasMajority(frame)
    ? `A majority is running again. ${PLAY} to see what becomes of the put.`
    : `The nodes that are left are no majority, so the put cannot be committed, and the client waits. ${PLAY}, or restart a node.`;
};

/** Reviews a put while only the leader's disk is slow. */
export const reviewSlowLeader: Review = (_, put) => {
  const isAsked = put?.sent.nodes.every(({ role, hasSlowDisk }) =>
    role === (hasSlowDisk ? "leader" : "follower")
  );
  if (!isAsked) return undefined;
  if (put?.isPending) return `Only the leader's disk is slow. ${PLAY} to see whether the put waits for it.`;
  return put?.hasSucceeded
    ? "The put succeeded. The two followers are a majority by themselves, so a write need not wait for the leader's disk."
    : undefined;
};

/** Reviews a put of which a message was dropped. */
export const reviewDrop: Review = ({ nodes }, put) => {
  if (!put?.hasDrop) return undefined;
  if (put.isPending) return `The message is lost. ${PLAY} to see whether the put needs it.`;
  if (!put.hasSucceeded) return undefined;
  const writes = nodes.find(({ role }) => role === "leader")?.log.flatMap(({ writeId }) => writeId ?? []) ??
    [];
  return writes.filter((writeId) => writeId === writes.at(-1)).length > 1
    ? "The client had no reply and retried, so the put is in the log again. It took effect only once."
    : "The put succeeded despite the lost message, and is in the log once. To see it there twice, put again and drop the reply to the client.";
};
