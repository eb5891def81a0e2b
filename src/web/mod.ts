/**
 * What the dashboard and the playground share: styles, browser libraries and the content security policy.
 *
 * Their pages are plain JavaScript modules, so that a node can serve them from source without a build step.
 * All files are embedded as text imports, including the libraries, whose versions `deno.json` pins.
 *
 * @module
 */
import PREACT from "preact" with { type: "text" };
import PREACT_HOOKS from "preact/hooks" with { type: "text" };
import BASE_STYLE from "./base.css" with { type: "text" };
import ICON from "./icon.svg" with { type: "text" };

/** The contents of a flat folder of static files, by name. */
export type Site = ReadonlyMap<string, string>;

const SHARED_FILES = {
  "base.css": BASE_STYLE,
  "icon.svg": ICON,
  "preact.js": PREACT,
  "preact_hooks.js": PREACT_HOOKS,
};

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  css: "text/css; charset=utf-8",
  html: "text/html; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  svg: "image/svg+xml",
};

/** Same-origin resources only, and no framing. */
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cache-control": "no-cache",
};

/**
 * Adds the shared files to a page's own. An import from the package `a/b` is rewritten to the file `a_b.js`,
 * because the content security policy forbids an inline import map.
 */
export function createSite(ownFiles: Readonly<Record<string, string>>): Site {
  const files = { ...SHARED_FILES, ...ownFiles };
  const resolveImports = (text: string) =>
    text.replace(/\bfrom ?"([\w/-]+)"/g, (original, specifier: string) => {
      const name = `${specifier.replaceAll("/", "_")}.js`;
      return name in files ? `from ${JSON.stringify(`./${name}`)}` : original;
    });
  return new Map(Object.entries(files).map(([name, text]) => [name, resolveImports(text)]));
}

/** Responds with one of a site's files, or with 404. */
export function serveFile(
  site: Site,
  name: string,
): { status: number; headers: Record<string, string>; body: string } {
  const text = site.get(name);
  if (text === undefined) {
    return { status: 404, headers: { "content-type": "text/plain" }, body: "file not found\n" };
  }
  const type = CONTENT_TYPES[name.replace(/.*\./, "")] ?? "text/plain";
  return { status: 200, headers: { ...HEADERS, "content-type": type }, body: text };
}
