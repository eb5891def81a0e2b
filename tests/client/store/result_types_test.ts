/** What the type checker accepts for results and entries. `deno task check` verifies the expected errors. */
import { assertEquals } from "@std/assert";
import type { Client, Entry, Job, JobOutcome, OutcomeValue, Queue } from "../../../src/client/mod.ts";
import { virtualTest } from "../../support/client/virtual_store.ts";

interface Report {
  readonly url: string;
  readonly pages?: number[];
}
interface DatedReport extends Report {
  readonly at: Date;
  readonly parts: readonly [{ readonly at: Date | null }];
}
type Tree = { readonly [name: string]: Tree | Tree[] | number };

const outcome = { prefix: "reports/", ttlMs: 60_000 };
const getResult = <Result>(ended: JobOutcome<Result>) =>
  ended.state === "completed" ? ended.result : undefined;

virtualTest("a result has the type of its JSON form", async (client) => {
  const reports = client.queue<string, DatedReport>("reports");
  void reports.listen((url) => ({ url, at: new Date(0), parts: [{ at: new Date(0) }] }));
  const enqueued = await reports.enqueue("may.pdf", { outcome });
  const result = getResult(await client.waitForOutcome(enqueued))!;
  // @ts-expect-error: a Date has become a string
  result.at satisfies Date;
  assertEquals([result.at satisfies string], [result.parts[0].at satisfies string | null]);
  const value = (await client.get<OutcomeValue<DatedReport>>(enqueued.outcomeKey))!.json();
  // @ts-expect-error: it can be pending
  value satisfies JobOutcome<DatedReport>;
  assertEquals(value.state === "completed" && value.result?.url, "may.pdf");
  await client.close();
});

export function checkHandlers(client: Client, reports: Queue<string, Report>): void {
  void reports.listen((url) => Promise.resolve({ url }));
  void reports.listen(async (url, job) => void await client.atomic().complete(job, { url }).commit());
  void reports.listen((_, job: Job) => void client.atomic().complete(job, "any result"));
  // @ts-expect-error: not a Report
  void reports.listen((url) => url);
  // @ts-expect-error: not a Report
  void reports.listen((url) => Promise.resolve({ link: url }));
  // @ts-expect-error: not a Report
  void reports.listen((url, job) => void client.atomic().complete(job, url));
  // @ts-expect-error: an outcome has a prefix or a key
  void reports.enqueue("may", { outcome: { ...outcome, key: "may" } });
  // @ts-expect-error: not a string
  client.atomic().enqueue(reports, 5);
  reports satisfies Queue<string>;
}

export async function checkOneTypeArgument(client: Client): Promise<void> {
  void client.queue<string>("any").listen((text, job) => client.atomic().complete(job, text.length).commit());
  getResult(await client.waitForOutcome<Report>("key")) satisfies Report | undefined;
  getResult(await client.waitForOutcome<Tree>("key")) satisfies Tree | undefined;
  // @ts-expect-error: the queue has no type of results
  getResult(await client.waitForOutcome(await client.queue("any").enqueue(1, { outcome }))) satisfies
    | number
    | undefined;
}

export function checkEntries<T>(typed: Entry<Report>, untyped: Entry, generic: Entry<T>, client: Client): T {
  client.atomic().set("copy", { ...typed.json(), isCopy: true });
  // @ts-expect-error: it is a Report
  const _wrong: { total: number } = typed.json();
  const _expected: { total: number } = untyped.json();
  typed.json<{ total: number }>().total satisfies number;
  const _wider: Entry[] = [typed, generic];
  return generic.json();
}

export async function readAnything<T>(client: Client): Promise<T | undefined> {
  return (await client.get<T>("key"))?.json();
}
