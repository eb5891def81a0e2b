import { assertEquals } from "@std/assert";
import { familiesOfDoors, textOfFamilies } from "../../../src/observability/metrics/mod.ts";

Deno.test("each port has its connections, and those that a limit has closed by their cause", () => {
  const client = { open: 3, new: 1, accepted: 9, closed: { crowded: 4, idle: 0 } };
  const text = textOfFamilies(familiesOfDoors({ client, http: { ...client, open: 5, closed: {} } }));
  assertEquals(text.split("\n").filter((line) => line !== "" && !line.startsWith("#")), [
    'drafty_connections{port="client"} 3',
    'drafty_connections{port="http"} 5',
    'drafty_new_connections{port="client"} 1',
    'drafty_new_connections{port="http"} 1',
    'drafty_connections_accepted_total{port="client"} 9',
    'drafty_connections_accepted_total{port="http"} 9',
    'drafty_connections_closed_total{port="client",cause="crowded"} 4',
    'drafty_connections_closed_total{port="client",cause="idle"} 0',
  ]);
});
