/** The HPACK codec against the examples of RFC 7541, and against an independent implementation. */
import { Buffer } from "node:buffer";
import { assertEquals } from "@std/assert";
import { HpackDecoder } from "../../../src/net/http/hpack.ts";
import fc from "../../support/fast_check.ts";
import { field } from "./raw_frames.ts";
import { slowTest } from "../../support/slow.ts";

const REQUESTS = {
  "C.3": [
    "828684410f7777772e6578616d706c652e636f6d",
    "828684be58086e6f2d6361636865",
    "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565",
  ],
  "C.4": [
    "828684418cf1e3c2e5f23a6ba0ab90f4ff",
    "828684be5886a8eb10649cbf",
    "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
  ],
};

for (const [section, blocks] of Object.entries(REQUESTS)) {
  Deno.test(`HPACK decodes the requests of RFC 7541, ${section}`, () => {
    const decoder = new HpackDecoder();
    assertEquals(
      blocks.map((hex) => decoder.decode(Uint8Array.fromHex(hex)).fields.map(({ value }) => value).join(" ")),
      [
        "GET http / www.example.com",
        "GET http / www.example.com no-cache",
        "GET https /index.html www.example.com custom-value",
      ],
    );
  });
}

slowTest("HPACK agrees with hpack.js in both directions", async () => {
  const { default: hpack } = await import("hpack.js"); // reads the environment
  const text = fc.oneof(
    fc.constantFrom("a", "cookie", ":path", "/"),
    fc.uint8Array({ maxLength: 300 }).map((bytes) => String.fromCharCode(...bytes)),
  );
  const fields = fc.record({ name: text, value: text, huffman: fc.boolean(), incremental: fc.boolean() });
  const toPair = ({ name, value }: { name: string; value: string }) => [name, value];
  await fc.assert(
    fc.property(fc.array(fields, { maxLength: 100 }), (list) => {
      const options = { table: { maxSize: 4_096 } };
      const compressor = hpack.compressor.create(options);
      const decompressor = hpack.decompressor.create(options);
      const decoder = new HpackDecoder();
      // The reversed half refers to ever older entries, and then to evicted ones.
      for (const sent of [...list, ...list.toReversed()]) {
        compressor.write([sent]);
        assertEquals(decoder.decode(compressor.read()).fields.map(toPair), [toPair(sent)]);
        decompressor.write(Buffer.from(field(sent.name, sent.value), "hex"));
        decompressor.execute();
        assertEquals(toPair(decompressor.read()), toPair(sent));
      }
    }),
    { numRuns: 40 },
  );
});
