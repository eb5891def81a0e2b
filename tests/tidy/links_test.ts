/** Catches references that a moved file or a reworded heading has broken. */
import { existsSync } from "node:fs";
import { assertEquals } from "@std/assert";
import { FOLDERS, ROOT, type SourceFile, textFiles, tidyTest } from "../support/source_files.ts";

const LINK = /\]\(([^)\s]+)|^\[[^\]]+\]: (\S+)/gm;
const REPOSITORY_PATH = new RegExp(`\`((?:${FOLDERS.join("|")})/[\\w./#-]*)\``, "g");
/** Comments, messages and alerts name pages without backticks. */
const PAGE_PATH = /\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/g;
/** The files whose messages reach users. */
const PRODUCT_FILE = /^(src|packraft|sim|deploy)\/(?!.*\.md$)|^cluster\.toml$/;
const COMMENT_LINE = /^\s*(\/\/|\/?\*).*$/gm;
/** References that would go on passing if their target moved. `<page>` stands for a page's whole path. */
const UNCHECKED_REFERENCES = [
  /\S*\.md\b|\bdocs\/\S*/, // a bare file name, or a path that is built from parts
  /\S*\/<page>|<page>#/, // a URL, or an anchor that is built from parts
  /(?:\\?["”]|\b[Ss]ee (?:the )?(?:[A-Z]|section)[\w ]*) (?:in|of) <page>/, // a heading before the path
  /<page>(?:: \w+|,? (?:section|under|"\w))/, // a heading after it
  /\b(?:the|our|drafty's) (?:[\w-]+ ){0,2}(?:guide|manual(?! \w)|README|documentation|docs|runbook)\b/i,
];
/** A path such as `tests/end_to_end/NAME_test.ts`, but not `docs/README.md`. */
const PLACEHOLDER = /\b[A-Z]{2,}(?![A-Z]|\.md)/;

function withoutCodeBlocks(markdown: string): string {
  return markdown.replace(/^ *(`{3,}).*?^ *\1/gms, "");
}

/** Derives anchors from headings as GitHub does. */
function findAnchors(markdown: string): string[] {
  const counts = new Map<string, number>();
  return [...withoutCodeBlocks(markdown).matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) => {
    const slug = heading.toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");
    const count = counts.get(slug) ?? 0;
    counts.set(slug, count + 1);
    return count === 0 ? slug : `${slug}-${count}`;
  });
}

function resolves(url: URL): boolean {
  if (!existsSync(url)) return false;
  if (url.hash === "" || !url.pathname.endsWith(".md")) return true;
  return findAnchors(Deno.readTextFileSync(url)).includes(decodeURIComponent(url.hash.slice(1)));
}

function findBrokenLinks({ path, text }: SourceFile): string[] {
  return [...withoutCodeBlocks(text).replace(/`[^`]*`/g, "code").matchAll(LINK)]
    .map(([, inline, reference]) => inline ?? reference ?? "")
    .filter((target) => !URL.canParse(target) && !resolves(new URL(target, new URL(path, ROOT))))
    .map((target) => `${path}: ${target}`);
}

function findUncheckedReferences({ path, text }: SourceFile): string[] {
  // A long message is a sum of string literals.
  const messages = text.replace(COMMENT_LINE, "").replace(/["'`] \+\s+["'`]/g, "").replace(
    PAGE_PATH,
    "<page>",
  );
  return UNCHECKED_REFERENCES.flatMap((pattern) =>
    pattern.exec(messages)?.map((found) => `${path}: ${found}`) ?? []
  );
}

Deno.test("anchors drop punctuation, number duplicates and ignore code blocks", () => {
  assertEquals(findAnchors("# `a_b()`, C\n```sh\n# comment\n```\n## D\n## D\n"), ["a_b-c", "d", "d-1"]);
});

tidyTest("the link check reports missing files and anchors", () => {
  const text = "[a](../LICENSE) [b](missing.md) [c](#missing) [d](https://example.com) `e[0](f)`";
  assertEquals(findBrokenLinks({ path: "docs/README.md", text }), [
    "docs/README.md: missing.md",
    "docs/README.md: #missing",
  ]);
});

tidyTest("relative Markdown links and their anchors resolve", () => {
  assertEquals(textFiles().filter(({ path }) => path.endsWith(".md")).flatMap(findBrokenLinks), []);
});

tidyTest("repository paths in backticks, and all paths of pages, exist", () => {
  const broken = textFiles().flatMap(({ path, text }) =>
    [...text.matchAll(REPOSITORY_PATH), ...text.matchAll(PAGE_PATH)].map(([, target = ""]) => target)
      .filter((target) => !PLACEHOLDER.test(target) && !resolves(new URL(target, ROOT)))
      .map((target) => `${path}: ${target}`)
  );
  assertEquals(broken, []);
});

Deno.test("a message can name a page only by its whole path, and a section only by its anchor", () => {
  const page = "docs/operating/recovery.md";
  const isRejected = (text: string) => findUncheckedReferences({ path: "a.ts", text }).length > 0;
  const unchecked = [
    '"see recovery.md"',
    "`see docs/operating/${name}`",
    '"see docs/operating/" +\n  name',
    `\`see ${page}#\${anchor}\``,
    `"see https://example.com/${page}"`,
    `'see "State divergence" in ' +\n  "${page}"`,
    `"see State divergence in ${page}"`,
    `"${page}: state divergence"`,
    '"see the recovery guide"',
    '"use the version in drafty\'s README"',
  ];
  const checked = [`"see ${page}"`, `"keep it (${page}#state-divergence)"`, "// As the guide advises."];
  assertEquals([...unchecked, ...checked].filter(isRejected), unchecked);
});

tidyTest("messages and deployment files name pages only in the form that is checked", () => {
  assertEquals(
    textFiles().filter(({ path }) => PRODUCT_FILE.test(path)).flatMap(findUncheckedReferences),
    [],
    "write the page's path from the repository's root in one string, with an anchor for a section",
  );
});
