import { type Client, connect } from "@drafty/drafty/client";

/** Yields the settings under `prefix` as they load and whenever one changes. */
export async function* watchConfig<T>(client: Client, prefix: string) {
  const config = new Map<string, T>();
  using events = client.watch<T>({ prefix }, { initial: true });
  for await (const event of events) {
    if (event.kind === "set") config.set(event.keyText, event.json());
    else config.delete(event.keyText);
    yield Object.fromEntries(config);
  }
}

if (import.meta.main) {
  for await (const config of watchConfig(await connect(Deno.args), "config/")) console.log(config);
}
