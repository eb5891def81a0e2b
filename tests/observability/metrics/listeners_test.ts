import { assertEquals } from "@std/assert";
import { familiesOfDoors, textOfFamilies } from "../../../src/observability/metrics/mod.ts";

Deno.test("each port has its connections, and those that a limit has closed by their cause", () => {
  const client = { open: 3, new: 1, accepted: 9, closed: { capacity: 4, idle: 0 } };
  const text = textOfFamilies(familiesOfDoors({ client, http: { ...client, open: 5, closed: {} } }));
  assertEquals(text.split("\n").filter((line) => line !== "" && !line.startsWith("#")), [
    'drafty_open_connections{listener="client"} 3',
    'drafty_open_connections{listener="http"} 5',
    'drafty_pending_connections{listener="client"} 1',
    'drafty_pending_connections{listener="http"} 1',
    'drafty_connections_accepted_total{listener="client"} 9',
    'drafty_connections_accepted_total{listener="http"} 9',
    'drafty_connections_closed_total{listener="client",reason="capacity"} 4',
    'drafty_connections_closed_total{listener="client",reason="idle"} 0',
  ]);
});
