/**
 * Fits text to the width of a terminal. Lines break at blanks, and never within a word.
 *
 * @module
 */

/** The right side of a list needs this width. If there is less, it goes below the left side. */
const MIN_RIGHT_COLUMNS = 30;

/**
 * Folds a text of paragraphs. A line that begins with a blank stays separate, and continues with the same indent. The
 * other lines of a paragraph are joined and filled.
 */
export function foldText(text: string, columns: number): string {
  return text.split(/\n{2,}/).map((paragraph) => {
    const lines: string[] = [];
    let isOpen = false;
    for (const line of paragraph.split("\n")) {
      const isOwn = line.startsWith(" ");
      if (isOpen && !isOwn) lines.push(`${lines.pop()} ${line}`);
      else lines.push(line);
      isOpen = !isOwn;
    }
    return lines.map((line) => foldLine(line, columns)).join("\n");
  }).join("\n\n");
}

/**
 * Folds one line into several of at most `columns` characters. All but the first have two more blanks in front, and all
 * but the last end with `tail`.
 */
export function foldLine(line: string, columns: number, tail = ""): string {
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

/**
 * Folds a list with names on the left and their meanings on the right. If there is no room for both, each meaning goes
 * below its name.
 */
export function foldList(rows: readonly (readonly [left: string, right: string])[], columns: number): string {
  const width = Math.max(0, ...rows.map(([left]) => left.length)) + 4;
  const isNarrow = columns - width < MIN_RIGHT_COLUMNS;
  return rows.map(([left, right]) => {
    const start = isNarrow ? 6 : width;
    const text = foldLine(right, columns - start).split("\n").join(`\n${" ".repeat(start)}`);
    return isNarrow ? `  ${left}\n${" ".repeat(start)}${text}` : `  ${left.padEnd(width - 2)}${text}`;
  }).join("\n");
}

/** Folds a sentence for a terminal, and leaves it unchanged for other outputs. */
export function shownOn({ columns }: { readonly columns: number | undefined }, sentence: string): string {
  return (columns === undefined ? sentence : foldLine(sentence, columns)) + "\n";
}
