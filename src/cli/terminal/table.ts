/**
 * Tables for people, with columns but no lines, and with colours that have a meaning. If the terminal is too narrow,
 * the remaining columns follow below, after a copy of the first.
 *
 * @module
 */
import type { CliIo } from "./io.ts";

/** The meaning of a cell's colour. */
export type Meaning = "good" | "bad" | "unsettled" | "aside";

const CODES: Readonly<Record<Meaning | "head", string>> = {
  good: "32",
  bad: "31",
  unsettled: "33",
  aside: "2",
  head: "1",
};

/** A cell; null if the value is unknown. */
export type Cell = string | number | null | { readonly text: string; readonly meaning: Meaning };

const UNKNOWN = "-";
/** "12,346", "1.5 ms" or an unknown value. A column of these is aligned to the right. */
const QUANTITY = /^(-|\d[\d,]*(\.\d+)?( [a-zA-Z]+)?)$/;
const GAP = "  ";

type Screen = Pick<CliIo, "columns" | "isColourful">;

/** Makes a table. Each row has one cell for each name in `head`. */
export function table(head: readonly string[], rows: readonly (readonly Cell[])[], screen: Screen): string {
  const columns = head.map((name, at) => {
    const cells = rows.map((row) => row[at] ?? null);
    const width = Math.max(name.length, ...cells.map((cell) => textOf(cell).length));
    const isNumeric = cells.every((cell) => QUANTITY.test(textOf(cell)));
    const padded = (text: string) => isNumeric ? text.padStart(width) : text.padEnd(width);
    return {
      width,
      lines: [
        painted(padded(name), "head", screen),
        ...cells.map((cell) => painted(padded(textOf(cell)), meaningOf(cell), screen)),
      ],
    };
  });
  return blocksOf(columns, screen.columns ?? Infinity).map((block) =>
    ["", ...rows].map((_, line) => block.map(({ lines }) => lines[line] ?? "").join(GAP).trimEnd() + "\n")
      .join("")
  ).join("\n");
}

/** The text in a colour, if the output shows colours. */
export function painted(
  text: string,
  meaning: Meaning | "head" | undefined,
  { isColourful }: Pick<CliIo, "isColourful">,
): string {
  return isColourful && meaning !== undefined ? `\x1b[${CODES[meaning]}m${text}\x1b[0m` : text;
}

/** Groups the columns into blocks that fit the width. The first column is in every block. */
function blocksOf<Column extends { readonly width: number }>(
  [first, ...others]: readonly Column[],
  columns: number,
): Column[][] {
  if (first === undefined) return [];
  const blocks = [[first]];
  let used = first.width;
  for (const column of others) {
    const block = blocks[blocks.length - 1] ?? [];
    if (block.length > 1 && used + GAP.length + column.width > columns) {
      blocks.push([first, column]);
      used = first.width + GAP.length + column.width;
    } else {
      block.push(column);
      used += GAP.length + column.width;
    }
  }
  return blocks;
}

function textOf(cell: Cell): string {
  if (cell === null) return UNKNOWN;
  return typeof cell === "object" ? cell.text : `${cell}`;
}

function meaningOf(cell: Cell): Meaning | undefined {
  return typeof cell === "object" ? cell?.meaning : undefined;
}
