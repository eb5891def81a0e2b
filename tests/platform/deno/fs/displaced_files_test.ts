/** What a person or a tool does to the files of a node that runs. */
import { assertEquals, assertThrows } from "@std/assert";
import { DenoFileSystem } from "../../../../src/platform/deno/fs/deno_file_system.ts";
import { adoptDirectory } from "../../../../src/storage/adoption.ts";
import type { DataDirectory } from "../../../../src/storage/data_directory.ts";
import { StorageBlockedError } from "../../../../src/storage/errors.ts";
import { LOOK_EVERY_MS } from "../../../../src/storage/file_watch.ts";
import { inspectDirectory } from "../../../../src/storage/inspect.ts";
import { segmentName } from "../../../../src/storage/wal/segment_format.ts";
import {
  appendAndSync,
  bodyOf,
  entry,
  IDENTITY,
  open,
  PagesState,
  persist,
} from "../../../storage/log_fixture.ts";
import { redact } from "../../../node/redact.ts";
import { goldenFile } from "../../../../tools/golden.ts";
import expected from "./testdata/displaced_files.golden" with { type: "text" };

const golden = goldenFile(import.meta, expected);

const mayUseFiles = (["read", "write"] as const).every((name) =>
  Deno.permissions.querySync({ name }).state === "granted"
);
const SECOND = persist(undefined, entry(2, 1));

/** Its clock moves only when the test says so. */
class TimedFileSystem extends DenoFileSystem {
  timeMs = Date.now() + 60_000; // ahead of the times of the files, which would else seem to be put back

  override nowMs(): number {
    return this.timeMs;
  }
}

/** `run` gets an open directory with one entry, and the next batch looks at the files. */
function test(
  name: string,
  run: (storage: DataDirectory, path: string, clock: { timeMs: number }) => void,
): void {
  if (!mayUseFiles) console.log(`ignored for lack of --allow-read or --allow-write: ${name}`);
  Deno.test(name, { ignore: !mayUseFiles || Deno.build.os === "windows" }, () => {
    const temp = Deno.makeTempDirSync({ prefix: "drafty-storage-" });
    const files = new TimedFileSystem();
    const { storage } = open(files, {}, `${temp}/1`);
    try {
      appendAndSync(storage, persist({ currentTerm: 1, votedFor: 2 }, entry(1, 1)));
      files.timeMs += LOOK_EVERY_MS;
      run(storage, storage.path, files);
    } finally {
      storage.close();
      Deno.removeSync(temp, { recursive: true });
    }
  });
}

const MISHAPS: Record<string, (segment: string, directory: string) => void> = {
  "its segment was removed": (segment) => Deno.removeSync(segment),
  "its segment was cut": (segment) => Deno.truncateSync(segment),
  "a copy took the place of its segment": (segment) => {
    Deno.copyFileSync(segment, `${segment}.copy`);
    Deno.renameSync(`${segment}.copy`, segment);
  },
  "its directory was removed": (_, directory) => Deno.removeSync(directory, { recursive: true }),
};

for (const [what, happen] of Object.entries(MISHAPS)) {
  test(`a log takes no batch after ${what}`, (storage, path) => {
    const segment = `${path}/${segmentName(1)}`;
    happen(segment, path);
    golden(
      "segment-displaced",
      redact(assertThrows(() => storage.append(SECOND), StorageBlockedError).message, { segment, path }),
    );
  });
}

test("a directory that was moved takes no batch and no snapshot, until it is back", (storage, path) => {
  Deno.renameSync(path, `${path}.away`);
  golden(
    "moved-append",
    redact(assertThrows(() => storage.append(SECOND), StorageBlockedError).message, { path }),
  );
  golden(
    "moved-snapshot",
    redact(assertThrows(() => storage.beginSnapshot({ index: 1, term: 1 }), StorageBlockedError).message, {
      path,
    }),
  );
  Deno.renameSync(`${path}.away`, path);
  appendAndSync(storage, SECOND);
  const { recall, lastIndex } = inspectDirectory(new DenoFileSystem(), path, new PagesState());
  assertEquals([recall, lastIndex], ["whole", 2]);
});

test(
  "a log goes on without its lock file, but not after another process has come in",
  (storage, path, clock) => {
    Deno.removeSync(`${path}/lock`);
    appendAndSync(storage, SECOND);
    adoptDirectory(new DenoFileSystem(), path, IDENTITY);
    clock.timeMs += LOOK_EVERY_MS;
    const third = persist(undefined, entry(3, 1));
    golden(
      "lock-replaced",
      redact(assertThrows(() => storage.append(third), StorageBlockedError).message, { path }),
    );
  },
);

test(
  "batches that follow each other share one look, also when the clock is set back",
  (storage, path, clock) => {
    appendAndSync(storage, SECOND);
    Deno.removeSync(`${path}/${segmentName(1)}`);
    clock.timeMs += LOOK_EVERY_MS - 1;
    appendAndSync(storage, persist(undefined, entry(3, 1)));
    clock.timeMs -= 3_600_000;
    for (let tries = 0; tries < 2; tries++) {
      assertThrows(() => storage.append(persist(undefined, entry(4, 1))), StorageBlockedError);
    }
  },
);

const FIRST = [entry(1, 1)];

/** Each begins a file, and returns what gives that file its name. */
const NEW_FILES: Record<string, (storage: DataDirectory) => { finish(): unknown; abort(): void }> = {
  "a snapshot": (storage) => storage.beginSnapshot({ index: 1, term: 1 }),
  "a received snapshot": (storage) => {
    const { info, body } = bodyOf(FIRST, 1);
    const receiver = storage.beginReceiving(info);
    receiver.write(body);
    return { finish: () => receiver.finish(new PagesState(), true), abort: () => receiver.abort() };
  },
};

for (const [what, begin] of Object.entries(NEW_FILES)) {
  test(
    `${what} whose directory is moved meanwhile is given up, and the log goes on later`,
    (storage, path) => {
      const file = begin(storage);
      Deno.renameSync(path, `${path}.away`);
      golden(
        "moved-finish",
        redact(assertThrows(() => file.finish(), StorageBlockedError).message, { path }),
      );
      file.abort();
      golden(
        "moved-begin",
        redact(assertThrows(() => begin(storage), StorageBlockedError).message, { path }),
      );
      Deno.renameSync(`${path}.away`, path);
      begin(storage).finish();
      appendAndSync(storage, SECOND);
    },
  );
}

test("a segment that is due between two looks waits for its directory", (storage, path) => {
  appendAndSync(storage, persist(undefined, entry(2, 1, 5_000)));
  const third = persist(undefined, entry(3, 1));
  Deno.renameSync(path, `${path}.away`);
  golden(
    "moved-rotation",
    redact(assertThrows(() => storage.append(third), StorageBlockedError).message, { path }),
  );
  Deno.renameSync(`${path}.away`, path);
  appendAndSync(storage, third);
});

for (const [what, begin] of Object.entries(NEW_FILES)) {
  test(`${what} changes nothing in a copy that has taken the place of the directory`, (storage, path) => {
    const file = begin(storage);
    Deno.renameSync(path, `${path}.away`);
    Deno.mkdirSync(path);
    for (const { name } of Deno.readDirSync(`${path}.away`)) {
      Deno.copyFileSync(`${path}.away/${name}`, `${path}/${name}`);
    }
    golden("lock-replaced", redact(assertThrows(() => file.finish(), StorageBlockedError).message, { path }));
    file.abort();
    golden(
      "lock-replaced",
      redact(assertThrows(() => begin(storage), StorageBlockedError).message, { path }),
    );
    assertEquals(new DenoFileSystem().list(path), ["lock", segmentName(1)]);
  });
}
