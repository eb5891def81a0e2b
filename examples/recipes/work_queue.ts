import { type Client, connect } from "@drafty/drafty/client";

type Mail = { id: string; to: string };

/** If every retry fails, the mail is stored under `failed/`. */
export function submit(client: Client, mail: Mail) {
  return client.queue<Mail>("mail").enqueue(mail, { keysIfUndelivered: [`failed/${mail.id}`] });
}

/** Delivery is at least once, so `send` should use the id as an idempotency key. */
export function work(client: Client, send: (mail: Mail) => unknown, signal?: AbortSignal) {
  return client.queue<Mail>("mail").listen(send, { concurrency: 4, signal });
}

if (import.meta.main) {
  const client = await connect(Deno.args);
  await submit(client, { id: crypto.randomUUID(), to: "ada@example.com" });
  await work(client, ({ to }) => console.log("sending to", to));
}
