/**
 * `deno task gen vectors`: recomputes the `hex` of each valid vector in `packraft/vectors.json` from its value.
 * To change a vector, edit its value and run this. A new one starts with `"hex": ""`.
 * The invalid vectors are written by hand.
 *
 * @module
 */
import { encodeMembership, encodePacket, type Membership, type Packet } from "../packraft/mod.ts";
import vectors from "../packraft/vectors.json" with { type: "json" };
import { type Command, encodeCommand } from "../src/kv/mod.ts";
import { withBytes } from "../tests/support/packraft/vectors.ts";

/** Formats JSON on one line, with a space after each colon and comma. */
function formatLine(value: unknown): string {
  return JSON.stringify(value, null, 1).replace(/,\n */g, ", ").replace(/\n */g, "");
}

function withHex(vector: object, bytes: Uint8Array): object {
  return { ...vector, hex: bytes.toHex() };
}

const lists = {
  valid: vectors.valid.map((vector) => {
    const { family, envelope, message } = vector;
    return withHex(vector, encodePacket(withBytes({ family, envelope, message }) as Packet));
  }),
  invalid: vectors.invalid,
  commands: vectors.commands.map((vector) =>
    withHex(vector, encodeCommand(withBytes(vector.command) as Command))
  ),
  members: vectors.members.map((vector) =>
    withHex(vector, encodeMembership(withBytes(vector.membership) as Membership))
  ),
};
const sections = Object.entries(lists).map(([name, list]) => {
  const lines = list.map((vector) => `    ${formatLine(vector)}`);
  return `  "${name}": [\n${lines.join(",\n")}\n  ]`;
});
Deno.writeTextFileSync(
  new URL("../packraft/vectors.json", import.meta.url),
  `{\n${sections.join(",\n")}\n}\n`,
);
