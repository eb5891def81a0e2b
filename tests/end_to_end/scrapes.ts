/**
 * What Prometheus would have seen of nodes, as the series of a test for its rules.
 *
 * @module
 */

/** Between two scrapes; longer than the tests wait. */
const STEP_SECONDS = 15;
const STEPS_BEFORE = 20;
/** After the last scrape all stays as it was, for long enough that an alert would fire. */
const STEPS_AFTER = 30;

/** What nodes answered at `/metrics` at one moment; undefined for one that did not. */
export type Scrape = ReadonlyMap<number, string | undefined>;

/** The series, as promtool reads them. */
export function seriesOf(scrapes: readonly Scrape[]): { series: string; values: string }[] {
  const moments = scrapes.map(samplesOf);
  const names = [...new Set(moments.flatMap((samples) => [...samples.keys()]))];
  return names.map((series) => {
    const [first = "_", ...rest] = moments.map((samples) => samples.get(series) ?? "_");
    const last = rest.at(-1) ?? first;
    // Whoever is silent stays so: a test does not wait for a minute.
    const growth = series.includes("_last_contact_seconds") && Number(last) > 0.5 ? STEP_SECONDS : 0;
    const before = first === "_" ? `_x${STEPS_BEFORE}` : `${first}x${STEPS_BEFORE}`;
    const after = last === "_" ? `_x${STEPS_AFTER}` : `${last}+${growth}x${STEPS_AFTER}`;
    return { series, values: [before, ...rest.slice(0, -1), after].join(" ") };
  });
}

function samplesOf(scrape: Scrape): Map<string, string> {
  const samples = new Map<string, string>();
  for (const [node, text] of scrape) {
    const target = `job="drafty",instance="${node}"`;
    samples.set(`up{${target}}`, text === undefined ? "0" : "1");
    for (const line of text?.split("\n") ?? []) {
      const [, name, labels, value] = /^([a-z_]+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
      if (name === undefined || value === undefined) continue;
      samples.set(`${name}{${labels === undefined ? "" : `${labels},`}${target}}`, value);
    }
  }
  return samples;
}

/** When the last alert has had time to fire. */
export const END = `${(STEPS_BEFORE + STEPS_AFTER / 3) * STEP_SECONDS}s`;
export const INTERVAL = `${STEP_SECONDS}s`;
