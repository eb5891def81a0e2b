/** The npm command's search for Deno, with scripts that print their own path standing in for Deno and Node. */
import { assertEquals } from "@std/assert";
import { dirname } from "node:path";
import { writeScript } from "../../../tools/build.ts";
import { FIND_DENO } from "../../../tools/npm_package.ts";
import { testOnProcesses } from "../../support/registration.ts";

const SERVER = "node_modules/@drafty/server";
const DENO = "node_modules/deno/deno";
const MANIFEST = "node_modules/deno/package.json";
const FOR_LINUX = "node_modules/@deno/linux-x64-glibc/deno";
const FOR_MACOS = "node_modules/@deno/darwin-arm64/deno";
const NODES_ANSWER = "found-by-node";

/** The files of each installation, and the one that must run. */
const INSTALLATIONS: Record<string, [files: string[], expected: string]> = {
  "beside the package": [[DENO, FOR_LINUX, FOR_MACOS], DENO],
  "of the package, not the application's": [[DENO, `${SERVER}/${DENO}`], `${SERVER}/${DENO}`],
  "whose install script was skipped": [[MANIFEST, FOR_LINUX], FOR_LINUX],
  "that Node names, if several platforms are installed": [[MANIFEST, FOR_LINUX, FOR_MACOS], NODES_ANSWER],
  "that Node names, if the nearest has no executable": [[DENO, `${SERVER}/${MANIFEST}`], NODES_ANSWER],
  "that Node names, if the one beside is another version's": [
    [MANIFEST, FOR_LINUX, `node_modules/deno/${FOR_LINUX}`],
    NODES_ANSWER,
  ],
  "that Node names, in an unknown layout": [[], NODES_ANSWER],
};

for (const [name, [files, expected]] of Object.entries(INSTALLATIONS)) {
  testOnProcesses(`the npm command runs the Deno ${name}`, async () => {
    const root = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "drafty's project-" }));
    const write = (path: string, command: string) => {
      Deno.mkdirSync(dirname(`${root}/${path}`), { recursive: true });
      Deno.writeTextFileSync(`${root}/${path}`, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
    };
    try {
      for (const path of [...files, NODES_ANSWER]) write(path, `echo ${path}`);
      write("bin/node", `echo ./${NODES_ANSWER}`);
      Deno.mkdirSync(`${root}/${SERVER}`, { recursive: true });
      await writeScript(`${root}/${SERVER}/drafty`, "", FIND_DENO);
      Deno.symlinkSync(`../${SERVER}/drafty`, `${root}/bin/drafty`);
      const env = { PATH: `${root}/bin:${Deno.env.get("PATH")}` };
      const { stdout } = await new Deno.Command(`${root}/bin/drafty`, { args: ["help"], cwd: root, env })
        .output();
      assertEquals(new TextDecoder().decode(stdout), `${expected}\n`);
    } finally {
      Deno.removeSync(root, { recursive: true });
    }
  });
}
