import { assertEquals, assertThrows } from "@std/assert";
import { decodeTextFile, TextEncodingError, TextFileDecoder } from "../../src/text/mod.ts";
import { encodeEveryWay, toUtf16 } from "../support/formats/text_encodings.ts";

/** U+010A and U+0A05 have a newline's byte in UTF-16. */
const TEXT = "a é\n\n\u010a\u0a05 🦕\ufffd\n";

Deno.test("every encoding and line ending gives the same text, wherever the chunks are cut", () => {
  for (const [name, bytes] of encodeEveryWay(TEXT)) {
    assertEquals(decodeTextFile(bytes), TEXT, name);
    for (let cut = 0; cut <= bytes.length; cut++) {
      const decoder = new TextFileDecoder();
      const chunks = [bytes.subarray(0, cut), bytes.subarray(cut), undefined];
      assertEquals(chunks.flatMap((chunk) => [...decoder.decode(chunk)]).join(""), TEXT, `${name}, ${cut}`);
    }
  }
});

Deno.test("any other encoding is refused with its line", () => {
  const refused: [Uint8Array, string][] = [
    [Uint8Array.of(0x61, 0x0a, 0xe9, 0x0a), "line 2 is not valid UTF-8"],
    [Uint8Array.of(0xe9), "line 1 is not valid UTF-8"],
    [toUtf16("\ufeffa\n\udc00\n"), "line 2 is not valid UTF-16LE"],
    [toUtf16("\ufeffa\nb").subarray(0, -1), "line 2 is not valid UTF-16LE"],
    [toUtf16("ab"), "line 1 contains a NUL"],
    [Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0), "line 1 contains a NUL"], // UTF-32
  ];
  for (const [bytes, message] of refused) {
    assertThrows(() => decodeTextFile(bytes), TextEncodingError, message);
  }
});

Deno.test("a valid chunk is decoded in one piece, since a piece per line makes short lines slow", () => {
  const text = "{\n\n\n";
  assertEquals([...new TextFileDecoder().decode(new TextEncoder().encode(text))], [text]);
});
