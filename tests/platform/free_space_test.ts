import { assertEquals } from "@std/assert";
import { toFreeBytes } from "../../src/platform/host_info.ts";

const MIB = 1024 * 1024;

Deno.test("free space is the product of the available blocks and their size", () => {
  const fileSystems = {
    ext4: { type: 0xef53, bsize: 4096 },
    "tmpfs with 64 KiB pages": { type: 0x1021994, bsize: 65_536 },
    "virtiofs from a Linux host": { type: 0x65735546, bsize: 4096 },
    NFS: { type: 0x6969, bsize: MIB },
    CephFS: { type: 0xc36400, bsize: 4 * MIB },
    ZFS: { type: 0x2fc12fc1, bsize: 131_072 },
  };
  for (const [name, stats] of Object.entries(fileSystems)) {
    assertEquals(toFreeBytes({ ...stats, bavail: 1_000 }), 1_000 * stats.bsize, name);
  }
});

Deno.test("free space is unknown if the block size is really virtiofs's transfer size", () => {
  assertEquals(toFreeBytes({ type: 0x65735546, bsize: MIB, bavail: 100_000_000 }), 0);
});
