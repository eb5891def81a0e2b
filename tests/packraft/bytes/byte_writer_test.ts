import { assertEquals } from "@std/assert";
import { ByteWriter } from "../../../packraft/mod.ts";

/** Memory over this is not kept when it is given back. */
const KEPT_BYTES = 1024 * 1024;

Deno.test("ByteWriter writes into nothing that is still on its way, whatever was given back, in whatever order", () => {
  const sizes = [1, 24, 25, 255, 256, 257, KEPT_BYTES - 1, KEPT_BYTES, KEPT_BYTES + 1, 2 * KEPT_BYTES + 3];
  const writer = new ByteWriter();
  const onTheirWay: {
    readonly bytes: Uint8Array<ArrayBuffer>;
    readonly size: number;
    readonly fill: number;
  }[] = [];
  const wrong: string[] = [];
  for (let turn = 0; turn < 100; turn++) {
    const size = sizes[(turn * 7) % sizes.length] ?? 0;
    const fill = turn % 251;
    // In two parts, so that the buffer may have to grow with something in it.
    writer.raw(new Uint8Array(Math.floor(size / 2)).fill(fill));
    writer.raw(new Uint8Array(Math.ceil(size / 2)).fill(fill));
    onTheirWay.push({ bytes: writer.take(), size, fill });
    if (onTheirWay.length < 4) continue;
    const [sent] = onTheirWay.splice(turn % 4, 1);
    if (sent === undefined) continue;
    const isSound = sent.bytes.length === sent.size && sent.bytes.every((byte) => byte === sent.fill);
    if (!isSound) wrong.push(`turn ${turn}: ${sent.bytes.length} B for ${sent.size}`);
    writer.giveBack(sent.bytes);
  }
  assertEquals(wrong, []);
});
