/** Catches references that a moved file or a reworded heading has broken. */
import { existsSync } from "node:fs";
import { assertEquals } from "@std/assert";
import { FOLDERS, ROOT, type SourceFile, textFiles, tidyTest } from "../support/source_files.ts";

const LINK = /\]\(([^)\s]+)|^\[[^\]]+\]: (\S+)/gm;
const REPOSITORY_PATH = new RegExp(`\`((?:${FOLDERS.join("|")})/[\\w./#-]*)\``, "g");
/** Comments, messages and alerts name pages without backticks. */
const PAGE_PATH = /\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/g;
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
