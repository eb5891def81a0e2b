/**
 * Converts recorded scrapes into input series for `promtool test rules`.
 *
 * @module
 */

/** The simulated scrape interval. The tests scrape faster. */
const STEP_SECONDS = 15;
const STEPS_BEFORE = 20;
/** The last scrape is repeated long enough for pending alerts to fire. */
const STEPS_AFTER = 30;

/** Each node's `/metrics` response, or undefined if the node was down. */
export type Scrape = ReadonlyMap<number, string | undefined>;

export function toInputSeries(scrapes: readonly Scrape[]): { series: string; values: string }[] {
  const parsed = scrapes.map(parseSamples);
  const names = [...new Set(parsed.flatMap((samples) => [...samples.keys()]))];
  return names.map((series) => {
    const [first = "_", ...rest] = parsed.map((samples) => samples.get(series) ?? "_");
    const last = rest.at(-1) ?? first;
    // Extrapolate an unreachable node's time since last contact, instead of waiting a real minute.
    const growth = series.includes("_last_contact_seconds") && Number(last) > 0.5 ? STEP_SECONDS : 0;
    const before = first === "_" ? `_x${STEPS_BEFORE}` : `${first}x${STEPS_BEFORE}`;
    const after = last === "_" ? `_x${STEPS_AFTER}` : `${last}+${growth}x${STEPS_AFTER}`;
    return { series, values: [before, ...rest.slice(0, -1), after].join(" ") };
  });
}

function parseSamples(scrape: Scrape): Map<string, string> {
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

/** Late enough for every alert to have fired. */
export const EVAL_TIME = `${(STEPS_BEFORE + STEPS_AFTER / 3) * STEP_SECONDS}s`;
export const INTERVAL = `${STEP_SECONDS}s`;
