import { assertEquals } from "@std/assert";
import { ByteWriter } from "../../../packraft/mod.ts";
import { slowTest } from "../../support/slow.ts";

/** Larger buffers are discarded instead of recycled. */
const KEPT_BYTES = 1024 * 1024;

slowTest("ByteWriter never overwrites an in-flight buffer, for any recycling order", () => {
  const sizes = [1, 24, 25, 255, 256, 257, KEPT_BYTES - 1, KEPT_BYTES, KEPT_BYTES + 1, 2 * KEPT_BYTES + 3];
  const writer = new ByteWriter();
  const inFlight: {
    readonly bytes: Uint8Array<ArrayBuffer>;
    readonly size: number;
    readonly fill: number;
  }[] = [];
  const wrong: string[] = [];
  for (let round = 0; round < 100; round++) {
    const size = sizes[(round * 7) % sizes.length] ?? 0;
    const fill = round % 251;
    // Two writes, so that a non-empty buffer may have to grow.
    writer.raw(new Uint8Array(Math.floor(size / 2)).fill(fill));
    writer.raw(new Uint8Array(Math.ceil(size / 2)).fill(fill));
    inFlight.push({ bytes: writer.take(), size, fill });
    if (inFlight.length < 4) continue;
    const [sent] = inFlight.splice(round % 4, 1);
    if (sent === undefined) continue;
    const isIntact = sent.bytes.length === sent.size && sent.bytes.every((byte) => byte === sent.fill);
    if (!isIntact) wrong.push(`round ${round}: ${sent.bytes.length} B for ${sent.size}`);
    writer.recycle(sent.bytes);
  }
  assertEquals(wrong, []);
});
