import { type Client, connect } from "@drafty/drafty/client";

type Mail = { id: string; to: string };

/** Use one `queue` for each kind of worker. If every retry fails, it keeps the mail as failed. */
export function submit(client: Client, queue: string, mail: Mail) {
  return client.queue<Mail>(queue).enqueue(mail);
}

/** Delivery is at least once, so `send` should use the id as an idempotency key. */
export function work(client: Client, queue: string, send: (mail: Mail) => unknown, signal?: AbortSignal) {
  return client.queue<Mail>(queue).listen(send, { concurrency: 4, signal });
}

if (import.meta.main) {
  const client = await connect(Deno.args);
  await submit(client, "mail", { id: crypto.randomUUID(), to: "ada@example.com" });
  await work(client, "mail", ({ to }) => console.log("sending to", to));
}
