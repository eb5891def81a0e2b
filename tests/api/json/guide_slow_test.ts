/** Runs the curl commands of docs/guides/http-api.md. */
import { assertEquals } from "@std/assert";
import GUIDE from "../../../docs/guides/http-api.md" with { type: "text" };
import { HttpCluster } from "../../support/api/http_node.ts";

function hasCurl(): boolean {
  if (Deno.permissions.querySync({ name: "run" }).state !== "granted") return false;
  return new Deno.Command("sh", { args: ["-c", "command -v curl"] }).outputSync().success;
}

/** Progress events and TTLs depend on timing. */
function normalize(output: string): string {
  return output.replaceAll(/event: progress\n.*\n.*\n*/g, "").replaceAll(
    /\b0{12}\w{8}\b|(?<="ttl_ms":)\d+|(?<="time":")[^"]+/g,
    "N",
  ).trim();
}

const ignore = !hasCurl();

Deno.test(
  `the JSON API guide shows real output${ignore ? " (skipped: needs -A and curl)" : ""}`,
  { ignore },
  async () => {
    await using cluster = new HttpCluster(2);
    await Promise.all([1, 2].map((node) => cluster.start(node)));
    const steps = [...GUIDE.matchAll(/^\$ (.*(?:\n {4}.*)*)\n([^]*?)(?=^\$ |^```)/gm)];
    const script = steps.map(([, command]) => command).join("\necho @@\n")
      .replace("--max-time 2 ", "--max-time 6 ") // a pause of the nodes must not end the watch before its event
      .replaceAll(/:910(\d)/g, (_, node) => `:${cluster.config.nodes[node - 1]?.httpPort}`);
    const { stdout } = await new Deno.Command("sh", { args: ["-c", script] })
      .output();
    const outputs = new TextDecoder().decode(stdout).split("@@\n");
    assertEquals(outputs.map(normalize), steps.map(([, , shown = ""]) => normalize(shown)));
  },
);
