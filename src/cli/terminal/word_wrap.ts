/**
 * Word wrapping for terminal output.
 *
 * @module
 */

/** The minimum width of a list's description column. */
const MIN_RIGHT_COLUMNS = 30;

/** Reflows paragraphs. Indented lines are wrapped individually instead of being joined. */
export function wrapText(text: string, columns: number): string {
  return text.split(/\n{2,}/).map((paragraph) => {
    const lines: string[] = [];
    let isOpen = false;
    for (const line of paragraph.split("\n")) {
      const isIndented = line.startsWith(" ");
      if (isOpen && !isIndented) lines.push(`${lines.pop()} ${line}`);
      else lines.push(line);
      isOpen = !isIndented;
    }
    return lines.map((line) => wrapLine(line, columns)).join("\n");
  }).join("\n\n");
}

/**
 * Wraps a line to `columns`. An indented line gets a hanging indent of two more spaces. `tail` is appended to
 * all lines but the last.
 */
export function wrapLine(line: string, columns: number, tail = ""): string {
  const indent = /^ */.exec(line)?.[0] ?? "";
  const hanging = indent === "" ? "" : `${indent}  `;
  const lines: string[] = [];
  let current = indent;
  let isEmpty = true;
  for (const word of line.trim().split(/ +/)) {
    const isTooLong = current.length + 1 + word.length > columns - tail.length;
    if (!isEmpty && isTooLong) {
      lines.push(current + tail);
      current = hanging + word;
    } else {
      current += isEmpty ? word : ` ${word}`;
    }
    isEmpty = false;
  }
  return [...lines, current].join("\n");
}

/** Formats names and descriptions in two columns, or stacked if the terminal is too narrow. */
export function wrapList(rows: readonly (readonly [left: string, right: string])[], columns: number): string {
  const width = Math.max(0, ...rows.map(([left]) => left.length)) + 4;
  const isNarrow = columns - width < MIN_RIGHT_COLUMNS;
  return rows.map(([left, right]) => {
    const start = isNarrow ? 6 : width;
    const text = wrapLine(right, columns - start).split("\n").join(`\n${" ".repeat(start)}`);
    return isNarrow ? `  ${left}\n${" ".repeat(start)}${text}` : `  ${left.padEnd(width - 2)}${text}`;
  }).join("\n");
}

/** Wraps only if the output is a terminal. Always appends a newline. */
export function wrapForOutput({ columns }: { readonly columns: number | undefined }, text: string): string {
  return (columns === undefined ? text : wrapLine(text, columns)) + "\n";
}
