import { type Client, connect } from "@drafty/drafty/client";

/** Yields all settings under `prefix` once they have loaded, and again after each change. */
export async function* watchConfig<T>(client: Client, prefix: string, onError = console.error) {
  const config = new Map<string, T>();
  using watcher = client.watch<T>({ prefix }, { initial: true });
  for await (const { events } of watcher.batches()) {
    for (const event of events) {
      try {
        if (event.kind === "set") config.set(event.keyText, event.json());
        else config.delete(event.keyText);
      } catch (error) {
        onError(error); // a malformed setting keeps its last valid value
      }
    }
    yield Object.fromEntries(config);
  }
}

if (import.meta.main) {
  for await (const config of watchConfig(await connect(Deno.args), "config/")) console.log(config);
}
