/**
 * Condenses the `width` part's rows, which are named "operation; interface; size", into one table.
 *
 * @module
 */
import {
  computeRatio,
  findRatios,
  formatRange,
  formatValue,
  median,
  type PartResult,
  type Row,
} from "./results.ts";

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
    const range = formatRange(findRatios(row, peer), (ratio) => `${Number(ratio.toPrecision(2))}`);
    return `${time} (${range}${peer === "etcd" ? "" : "†"})`;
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

/** The rows of one size that are compared with etcd. */
function listComparedRows({ rows }: PartResult, isSmall: boolean): Row[] {
  return rows.filter(({ detail = false, runs }) => detail === isSmall && runs.drafty && runs.etcd);
}

/** For each round, the geometric mean of drafty's times divided by etcd's. */
function findMeans(rows: readonly Row[]): number[] {
  const roundCount = Math.max(0, ...rows.map(({ runs }) => runs.drafty!.length));
  return Array.from({ length: roundCount }, (_, round) => {
    // A row that lacks a round has only its medians to offer.
    const ratios = rows.map((row) =>
      row.runs.drafty!.length === roundCount && row.runs.etcd!.length === roundCount
        ? findRatios(row, "etcd")[round]!
        : computeRatio(row, "etcd")
    );
    return Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length);
  });
}

/** The larger and the smaller size, in keys, with each round's geometric mean. */
export function listWidthMeans(part: PartResult): { keyCount: number; means: number[] }[] {
  return [false, true].map((isSmall) => listComparedRows(part, isSmall)).filter((rows) => rows.length > 0)
    .map((rows) => ({ keyCount: parseInt(rows[0]!.name.split("; ")[2]!), means: findMeans(rows) }));
}

export function summarizeWidth(part: PartResult): string {
  const { rows } = part;
  const describe = (isSmall: boolean) => {
    const compared = listComparedRows(part, isSmall);
    const slowCount = compared.filter((row) => computeRatio(row, "etcd") > 2).length;
    const range = formatRange(findMeans(compared), (mean) => mean.toFixed(2));
    return `${range}, and ${slowCount} of ${compared.length} medians are above 2`;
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
