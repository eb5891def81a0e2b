/**
 * Parses docs/reference/protocol.md so that tests can compare its tables with the code.
 *
 * @module
 */
import TEXT from "../../../docs/reference/protocol.md" with { type: "text" };

export const DOCUMENT = TEXT;

/** The body of each level-3 section, by heading. */
export const SECTIONS = new Map(
  DOCUMENT.split(/^(?=##)/m).filter((section) => section.startsWith("### ")).map((section) => {
    const [heading = "", ...body] = section.split("\n");
    return [heading.slice(4), body.join("\n")];
  }),
);

function sectionOf(heading: string): string {
  const section = SECTIONS.get(heading);
  if (section === undefined) throw new Error(`docs/reference/protocol.md has no heading "### ${heading}"`);
  return section;
}

/** The data rows of a section's table. */
export function rowsOf(heading: string): string[][] {
  return sectionOf(heading).split("\n").filter((line) => line.startsWith("|")).slice(2)
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
}
