/**
 * Words for what keeps a node from writing. Each cause has its own, because each has another remedy: to free space
 * does not bring files back, and a restart would throw away what only the node's memory has.
 *
 * @module
 */
import type { WriteObstacle } from "../../../packraft/mod.ts";

type Obstacle = Exclude<WriteObstacle, "none">;

interface Words {
  /** What is the matter with `who`, which is "node 2" or "nodes 2 and 3". */
  readonly trouble: (who: string) => string;
  /** When writes go on. */
  readonly until: string;
}

export const OBSTACLE_WORDS: Readonly<Record<Obstacle, Words>> = {
  noSpace: { trouble: (who) => `the disk of ${who} is full`, until: "until there is room" },
  noDescriptor: {
    trouble: (who) => `${who} may open no more files`,
    until: "until files are closed or the limit is raised (ulimit -n)",
  },
  fileTooLarge: {
    trouble: (who) => `the files of ${who} may not grow`,
    until: "until the limit is raised (ulimit -f)",
  },
  displacedFiles: {
    trouble: (who) => `files of ${who} were removed, moved or replaced`,
    until: "until they are back (read its log before a restart)",
  },
};

/** "the disk of node 2 is full: it takes no new entries until there is room". */
export function obstacleSentence(node: number, obstacle: Obstacle, effect: string): string {
  const { trouble, until } = OBSTACLE_WORDS[obstacle];
  return `${trouble(`node ${node}`)}: it ${effect} ${until}`;
}
