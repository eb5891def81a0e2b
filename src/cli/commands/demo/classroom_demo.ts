/**
 * `drafty demo --classroom` shows the same story as `drafty demo`, slowly enough to read along. Each message appears as
 * a sentence when its sender sends it.
 *
 * The demo only reads the logs of the nodes. Requests to them would add messages that do not belong to the story.
 *
 * @module
 */
import { pause, RpcClient, runtimePlatform } from "../../../client/mod.ts";
import type { LogRecord } from "../../../platform/deno/mod.ts";
import { CommandError, EXIT_CODES } from "../../errors.ts";
import { shownOn } from "../../terminal/word_wrap.ts";
import type { CliIo } from "../../terminal/io.ts";
import { inLocalCluster, type LocalCluster } from "./local_cluster.ts";
import { typedCommand } from "../../self.ts";

const NODE_COUNT = 3;
/** Enough for two elections that end in a tie, on a slow machine. */
const PATIENCE_MS = 40_000;
/** The time to read the last sentences. */
const PAUSE_MS = 2_500;

export async function runClassroomDemo(io: CliIo): Promise<number> {
  const lesson = new Lesson(io);
  const onLine = (line: string, record: LogRecord) => lesson.hear(line, record);
  return await inLocalCluster(
    "drafty-classroom-",
    NODE_COUNT,
    (cluster) => lesson.tell(cluster),
    { preset: "classroom", onLine },
  );
}

class Lesson {
  readonly #io: CliIo;
  #isOver = false;
  #onRecord: ((record: LogRecord) => void) | undefined;

  constructor(io: CliIo) {
    this.#io = io;
  }

  /** Takes a line of a node's log. The line begins with its time. */
  hear(line: string, record: LogRecord): void {
    // The sender has already logged each message between nodes.
    const isDuplicate = record.received !== undefined && record.peer !== undefined;
    if (this.#isOver || isDuplicate || record.event === "starting") return;
    this.#io.out(shownOn(this.#io, `  ${line.replace(/^\S+ /, "")}`));
    this.#onRecord?.(record);
  }

  async tell(cluster: LocalCluster): Promise<number> {
    using client = new RpcClient({ servers: cluster.servers, timeoutMs: PATIENCE_MS, oneShot: true });
    this.#chapter(
      "Three nodes start, and nobody leads. Each waits five to ten seconds for a leader: which one will stand first?",
    );
    for (const { address } of cluster.nodes) cluster.start(address.id);
    const first = await this.#electedAfter(() => {});
    await pause(runtimePlatform(), PAUSE_MS);

    this.#chapter("A client writes. When does it get its answer: before or after the other nodes have it?");
    await client.put("colour", "green");
    await pause(runtimePlatform(), PAUSE_MS);

    this.#chapter(`kill -9: node ${first}, the leader, says nothing more. Who notices first, and when?`);
    await this.#electedAfter(() => cluster.end(first, "SIGKILL"));
    await client.put("shape", "round");
    await pause(runtimePlatform(), PAUSE_MS);

    this.#chapter(`Node ${first} comes back. Does it lead again? What is it missing?`);
    await this.#waitForRecord(
      `node ${first} to accept entries`,
      ({ node, sent, success }) => node === first && sent === "AppendEntriesResponse" && success === true,
      () => cluster.start(first),
    );
    await pause(runtimePlatform(), PAUSE_MS);
    this.#isOver = true;

    const values = await Promise.all(["colour", "shape"].map((key) => client.get(key)));
    const isAllThere = values.every((value) => value !== undefined);
    this.#chapter(isAllThere ? "Nothing that was answered is lost." : "Something that was answered is lost.");
    this.#io.out(shownOn(this.#io, "  A lesson for three terminals: docs/classroom.md"));
    this.#io.out(shownOn(this.#io, `  All commands: ${typedCommand()} help`));
    return isAllThere ? EXIT_CODES.done : EXIT_CODES.no;
  }

  /** Runs `begin`, and resolves to the next leader. */
  async #electedAfter(begin: () => unknown): Promise<number> {
    const isElected = ({ event, to }: LogRecord) => event === "role" && to === "leader";
    return Number((await this.#waitForRecord("a leader", isElected, begin)).node);
  }

  #waitForRecord(
    description: string,
    matches: (record: LogRecord) => boolean,
    begin: () => unknown,
  ): Promise<LogRecord> {
    const { promise, resolve, reject } = Promise.withResolvers<LogRecord>();
    const timer = setTimeout(
      () =>
        reject(
          new CommandError(
            "demoFailed",
            `timed out after ${PATIENCE_MS / 1_000} s waiting for ${description}`,
          ),
        ),
      PATIENCE_MS,
    );
    this.#onRecord = (record) => {
      if (matches(record)) resolve(record);
    };
    begin();
    return promise.finally(() => clearTimeout(timer));
  }

  #chapter(title: string): void {
    const text = shownOn(this.#io, title);
    this.#io.out(`\n${this.#io.isColourful ? `\x1b[1m${text}\x1b[0m` : text}`);
  }
}
