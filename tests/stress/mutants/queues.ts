/** Bugs in the queue's consumer and state machine. */
import type { SourceMutant } from "./main.ts";

const CONSUMER = "src/client/store/queue_consumer.ts";
const STORE = "src/kv/queues.ts";
const MODEL = "tests/sim/queues_test.ts";
const UNIT = "tests/client/store/queue_test.ts";

export default [
  {
    name: "claimed messages are read and started twice",
    file: CONSUMER,
    test: MODEL,
    find: "    this.#unread = undefined;",
    replace: "    if (this.#held.size > 0 || records.length === 0) this.#unread = undefined;",
  },
  {
    name: "outcomes that arrive during a command are discarded",
    file: CONSUMER,
    test: MODEL,
    find: "this.#outcomes.splice(0, outcomeCount);",
    replace: "this.#outcomes.length = 0;",
  },
  {
    name: "every command postpones the renewal",
    file: CONSUMER,
    test: MODEL,
    find: "if (renews) this.#renewAtMs =",
    replace: "this.#renewAtMs =",
  },
  {
    name: "blocking handlers start without a break",
    file: CONSUMER,
    test: UNIT,
    find: "if (this.#lastStartMs < endMs) continue;",
    replace: "continue;",
  },
  {
    name: "running handlers do not count towards the concurrency",
    file: CONSUMER,
    test: MODEL,
    find: "concurrency - held.length",
    replace: "concurrency",
  },
  {
    name: "a shutdown does not wait for handlers",
    file: CONSUMER,
    test: MODEL,
    find: "this.#stopping.signal.aborted && this.#held.size === 0",
    replace: "this.#stopping.signal.aborted",
  },
  {
    name: "a lost claim is not reported",
    file: CONSUMER,
    test: MODEL,
    find: "of result.lost)",
    replace: "of [])",
  },
  {
    name: "a failure is acknowledged",
    file: CONSUMER,
    test: MODEL,
    find: 'if (this.#settle(claim, "fail"',
    replace: 'if (this.#settle(claim, "acknowledge"',
  },
  {
    name: "a retry skips its backoff",
    file: STORE,
    test: MODEL,
    find: "this.schedule(location, failed, delayMs)",
    replace: "this.schedule(location, failed)",
  },
  {
    name: "a message that kills its consumers never fails",
    file: STORE,
    test: MODEL,
    find: "[...message.deliveries.lapsedClaims, location.order]",
    replace: "[location.order]",
  },
  {
    name: "suspects are claimed with other messages",
    file: STORE,
    test: UNIT,
    find: 'isSuspect ? "suspect" : "ordinary"',
    replace: '"ordinary"',
  },
  {
    name: "a late acknowledgement is ignored",
    file: STORE,
    test: UNIT,
    find: "lateClaim: location.order",
    replace: "lateClaim: 0",
  },
  {
    name: "a lapsed claim stays usable after the next claim",
    file: STORE,
    test: UNIT,
    find: "amend(message, { lateClaim: 0 })",
    replace: "message",
  },
  {
    name: "an outage counts against a message",
    file: CONSUMER,
    test: UNIT,
    find: "this.#stalledMs <= claim.receivedMs",
    replace: "false",
  },
  {
    name: "a blocked event loop is excused like an outage",
    file: CONSUMER,
    test: UNIT,
    find: "this.#stalledMs <= claim.receivedMs",
    replace: "true",
  },
  {
    name: "handlers start on claims that may have lapsed",
    file: CONSUMER,
    test: UNIT,
    find: "if (platform.now() < this.#renewAtMs) await this.#startHandlers();",
    replace: "await this.#startHandlers();",
  },
  {
    name: "handlers start after a slow command that renewed nothing",
    file: CONSUMER,
    test: UNIT,
    find: "if (renewInMs <= 0 && platform.now() >= this.#renewAtMs)",
    replace: "if (platform.now() >= this.#renewAtMs)",
  },
  {
    name: "failed messages cause no backpressure",
    file: STORE,
    test: "tests/kv/queues_test.ts",
    find: "if (failedBytes > maxBytes)",
    replace: "if (false)",
  },
  {
    name: "dead letters grow a full store",
    file: STORE,
    test: UNIT,
    find: "this.#fits(bytes) ?",
    replace: "true ?",
  },
  {
    name: "a dead consumer keeps its wake-up",
    file: STORE,
    test: UNIT,
    find: "wakeAttempts !== undefined",
    replace: "false",
  },
  {
    name: "dead consumers are tried one by one",
    file: STORE,
    test: UNIT,
    find: ".wakeConsumer(wakeAttempts)",
    replace: ".wakeConsumer()",
  },
  {
    name: "a stopping consumer keeps its wake-up",
    file: STORE,
    test: UNIT,
    find: "if (wasWoken)",
    replace: "if (false)",
  },
] satisfies SourceMutant[];
