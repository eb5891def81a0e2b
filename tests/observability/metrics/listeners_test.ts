import { assertEquals } from "@std/assert";
import { formatMetrics, listenerFamilies } from "../../../src/observability/metrics/mod.ts";

Deno.test("reports connections per listener, and closed connections by reason", () => {
  const client = { open: 3, new: 1, accepted: 9, closed: { capacity: 4, idle: 0 } };
  const text = formatMetrics(listenerFamilies({ client, http: { ...client, open: 5, closed: {} } }));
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
