import { assertEquals, assertThrows } from "@std/assert";
import { UsageError } from "../../../../src/cli/errors.ts";
import { parseMemberAddress } from "../../../../src/cli/values.ts";
import { goldenFile } from "../../../support/golden.ts";
import expected from "./testdata/member_address.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

Deno.test("parseMemberAddress() parses a host, peer port, client port and optional HTTP port", () => {
  const address = { host: "::1", peerPort: 8004, clientPort: 9004 };
  assertEquals(parseMemberAddress("[::1]:8004:9004", "--listen"), address);
  assertEquals(parseMemberAddress("[::1]:8004:9004:9104", "--listen"), {
    ...address,
    endpoints: [{ name: "http", port: 9104 }],
  });
});

Deno.test("parseMemberAddress() rejects invalid hosts and missing, extra or duplicate ports", () => {
  for (
    const text of [
      "h:1",
      "h:1:2:3:4",
      "h:1:1",
      "h:1:2:2",
      "h:0:1",
      "h:1:2:65536",
      "h:1:2:",
      ":1:2",
      "h h:1:2",
    ]
  ) {
    const { message } = assertThrows(() => parseMemberAddress(text, "--listen"), UsageError);
    golden("invalid-address", message.replace(text, "ADDRESS"));
  }
});
