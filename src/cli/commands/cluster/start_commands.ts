/**
 * `drafty bootstrap` and `drafty resume` consent to starting a cluster from empty or copied directories.
 *
 * @module
 */
import {
  bootstrapCluster,
  describeDelay,
  resumeCluster,
  type ResumePlan,
  START_TIMEOUT_MS,
  type StartOptions,
  toNodeStatuses,
} from "../../../diagnostics/mod.ts";
import { formatDuration } from "../../../text/mod.ts";
import { type ClientContext, defineClientCommand } from "../../command.ts";
import { toJsonValue } from "../../formats/json.ts";
import { YES } from "../../options.ts";
import type { CliIo } from "../../terminal/io.ts";
import { table } from "../../terminal/table.ts";
import { createWaitNotice, whileWaiting } from "../../wait_notice.ts";
import { requireExpectedCluster } from "./expected_cluster.ts";

const SETTINGS = { without: ["node", "polite"], longRunning: true, timeoutMs: START_TIMEOUT_MS } as const;

const REUSED_VERSIONS = `The versions and fencing tokens of lost writes will be handed out again, because
only copies of a key-value store whose members all ran 0.3.0 or later can skip them.
`;

const bootstrap = defineClientCommand({
  name: "bootstrap",
  destructive: true,
  summary: "start a new cluster from running, empty nodes",
  options: {},
  ...SETTINGS,
  details:
    `Run it once, after starting the nodes for the first time. Never run it at every start: after a reboot
without the volumes, it would create a second, empty cluster. It needs the admin role.

Waits for every node, or for a majority that was started with --new-cluster, and returns once the cluster
is healthy. If a node has data, it changes nothing. Nodes on loopback addresses need no bootstrap; see the
setting cluster.bootstrap.

Exit codes: 0 bootstrapped or has data, 1 expected_uid is set, 7 token rejected or wrong cluster, 8 timed
out.`,
  examples: ["drafty bootstrap", "drafty bootstrap --token-file admin.token --timeout 5m"],
  async run(context) {
    using waiting = watchProgress(context);
    const bootstrapped = await bootstrapCluster(context.targets, waiting.options);
    const text = bootstrapped
      ? "bootstrapped a new cluster"
      : "the cluster already has data; nothing was changed";
    return { json: { ok: true, bootstrapped }, text: `${text}\n` };
  },
});

const resume = defineClientCommand({
  name: "resume",
  destructive: true,
  summary: "start a cluster from copied data directories",
  options: { yes: YES },
  ...SETTINGS,
  details:
    `Nodes on copied directories wait if the others are no quorum without them, since the copies may be old.
Start every node, then run this command with the admin role. It shows each directory and asks for
confirmation. The cluster continues from the most complete log, and its versions, revisions and fencing
tokens skip ahead. Never start the originals again.

Exit codes: 0 resumed or has a leader, 1 not confirmed or the nodes changed, 7 token rejected or wrong
cluster, 8 timed out.`,
  examples: ["drafty resume", "drafty resume --yes"],
  async run(context) {
    const { args, io, print, confirm } = context;
    using waiting = watchProgress(context);
    const resumed = await resumeCluster(context.targets, waiting.options, (plan) => {
      waiting[Symbol.dispose]();
      const text = formatPlan(plan, io);
      print(args.json ? { note: text, noteFields: toJsonValue(plan) as object } : { text });
      const describe = () => "If newer directories may exist, check the data path and the mounts first.";
      return confirm({ describe, withoutTerminal: "ask" });
    });
    const text = resumed ? "resumed the cluster" : "the cluster has a leader; nothing was changed";
    return { json: { ok: true, resumed }, text: `${text}\n` };
  },
});

export default [bootstrap, resume];

/** Returns the options for the polls, and reports what they wait for until disposed. */
function watchProgress(
  { io, args, credentials, cluster: expected, timeoutMs }: ClientContext,
): Disposable & { readonly options: StartOptions } {
  let delay = "not all nodes have reported their status";
  const options: StartOptions = {
    ...credentials,
    timeoutMs,
    expectedUid: expected.uid,
    onPoll(cluster) {
      requireExpectedCluster(toNodeStatuses(cluster), expected);
      delay = describeDelay(cluster);
    },
  };
  const notices = new DisposableStack();
  notices.use(whileWaiting(() => createWaitNotice(io, args)(delay)));
  return { options, [Symbol.dispose]: () => notices.dispose() };
}

function formatPlan({ nodes, lastIndex, writtenMs, skipsVersions }: ResumePlan, io: CliIo): string {
  const rows = nodes.map((one) => [one.node, one.directory, one.lastIndex, formatTime(one.writtenMs)]);
  return table(["node", "directory", "last entry", "last written"], rows, io) +
    `Any write after entry ${lastIndex}, of ${formatTime(writtenMs) ?? "an unknown time"}, will be lost.\n` +
    (skipsVersions ? "" : REUSED_VERSIONS);
}

function formatTime(timeMs: number): string | null {
  if (timeMs === 0) return null;
  return `${new Date(timeMs).toISOString()} (${formatDuration(Math.max(0, Date.now() - timeMs))} ago)`;
}
