/**
 * Condenses the `width` part's rows, which are named "operation; interface; size", into one table.
 *
 * @module
 */
import { computeRatio, formatValue, median, type PartResult, type Row } from "./results.ts";

/** The side that has the time of drafty's fastest interface for a bulk operation, or one that etcd lacks. */
export const FASTEST = "fastest interface";

/** A row per operation and a column per interface, at the larger size. */
export function tabulateWidth({ rows }: Pick<PartResult, "rows">): [head: string[], rows: string[][]] {
  const main = rows.filter(({ detail }) => !detail);
  const listNames = (at: number) => [...new Set(main.map(({ name }) => name.split("; ")[at]!))];
  const [operations, interfaces] = [listNames(0), listNames(1)];
  const formatCell = (row: Row | undefined) => {
    if (row === undefined) return "–";
    const time = formatValue(median(row, "drafty"), "");
    const peer = ["etcd", FASTEST].find((side) => row.runs[side]);
    if (peer === undefined) return time;
    return `${time} (${Number(computeRatio(row, peer).toPrecision(2))}${peer === "etcd" ? "×" : "×†"})`;
  };
  return [
    ["Milliseconds (× etcd's)", ...interfaces],
    operations.map((operation) => [
      operation,
      ...interfaces.map((each) =>
        formatCell(main.find(({ name }) => name.startsWith(`${operation}; ${each};`)))
      ),
    ]),
  ];
}

function listRatios({ rows }: PartResult, isSmall: boolean): number[] {
  return rows.filter(({ detail = false, runs }) => detail === isSmall && runs.etcd).map((row) =>
    computeRatio(row, "etcd")
  );
}

/** The geometric mean of drafty's times divided by etcd's. */
export function findWidthMean(part: PartResult, isSmall = false): number {
  const ratios = listRatios(part, isSmall);
  return Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length);
}

export function summarizeWidth(part: PartResult): string {
  const { rows } = part;
  const describe = (isSmall: boolean) => {
    const ratios = listRatios(part, isSmall);
    const slowCount = ratios.filter((ratio) => ratio > 2).length;
    return `${findWidthMean(part, isSmall).toFixed(2)}, and ${slowCount} of ${ratios.length} are above 2`;
  };
  const compared = rows.filter(({ detail, runs }) => !detail && runs[FASTEST]);
  const slowCount = compared.filter((row) => computeRatio(row, FASTEST) > 2).length;
  return `The geometric mean of the ratios to etcd is ${describe(false)}. ` +
    `At a tenth of the size it is ${describe(true)}. ` +
    "A † marks an operation that etcd lacks. Its ratio is to drafty's fastest interface or, for a revert or " +
    "an import, to the load. " +
    `In the rows with a † or a bulk operation, ${slowCount} of ${compared.length} cells take more than twice ` +
    "as long as drafty's fastest interface.";
}
