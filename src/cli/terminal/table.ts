/**
 * Borderless text tables with semantic colours. Columns that do not fit the terminal continue below, with the
 * first column repeated.
 *
 * @module
 */
import { eastAsianWidth } from "get-east-asian-width";
import type { CliIo } from "./io.ts";

export type CellStyle = "good" | "bad" | "warning" | "dim";

const CODES: Readonly<Record<CellStyle | "head", string>> = {
  good: "32",
  bad: "31",
  warning: "33",
  dim: "2",
  head: "1",
};

/** A cell; null if the value is unknown. */
export type Cell = string | number | null | { readonly text: string; readonly style: CellStyle };

const UNKNOWN = "-";
/** Matches "12,346", "1.5 ms" and "-", but not a zero-padded id. Such columns are right-aligned. */
const QUANTITY = /^(-|(?!0\d)\d[\d,]*(\.\d+)?( [a-zA-Z]+)?)$/;
const GAP = "  ";

export type Screen = Pick<CliIo, "columns" | "useColour">;

const PLAIN: Screen = { columns: undefined, useColour: false };

/** Formats rows as an aligned text table. Each row has one cell per column in `head`. */
export function table(
  head: readonly string[],
  rows: readonly (readonly Cell[])[],
  screen: Screen = PLAIN,
): string {
  const columns = head.map((name, i) => {
    const cells = rows.map((row) => row[i] ?? null);
    const width = Math.max(displayWidth(name), ...cells.map((cell) => displayWidth(cellText(cell))));
    const isNumeric = cells.every((cell) => QUANTITY.test(cellText(cell)));
    const padded = (text: string) => {
      const padding = " ".repeat(width - displayWidth(text));
      return isNumeric ? padding + text : text + padding;
    };
    return {
      width,
      lines: [
        colourize(padded(name), "head", screen),
        ...cells.map((cell) => colourize(padded(cellText(cell)), cellStyle(cell), screen)),
      ],
    };
  });
  return splitColumns(columns, screen.columns ?? Infinity).map((block) =>
    ["", ...rows].map((_, line) => block.map(({ lines }) => lines[line] ?? "").join(GAP).trimEnd() + "\n")
      .join("")
  ).join("\n");
}

export function colourize(
  text: string,
  style: CellStyle | "head" | undefined,
  { useColour }: Pick<CliIo, "useColour">,
): string {
  return useColour && style !== undefined ? `\x1b[${CODES[style]}m${text}\x1b[0m` : text;
}

/**
 * The width of `text` in terminal columns. The `string-width` package is not used because it would load
 * Unicode data at startup, even for ASCII tables.
 */
function displayWidth(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  let width = 0;
  for (const { segment } of new Intl.Segmenter().segment(text)) {
    if (/\p{Emoji_Presentation}|\ufe0f/u.test(segment)) width += 2;
    else if (!/^[\p{Mark}\p{Format}]+$/u.test(segment)) width += eastAsianWidth(segment.codePointAt(0) ?? 0);
  }
  return width;
}

/** Groups the columns into blocks that fit the width. The first column is in every block. */
function splitColumns<Column extends { readonly width: number }>(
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

function cellText(cell: Cell): string {
  if (cell === null) return UNKNOWN;
  return typeof cell === "object" ? cell.text : `${cell}`;
}

function cellStyle(cell: Cell): CellStyle | undefined {
  return typeof cell === "object" ? cell?.style : undefined;
}
