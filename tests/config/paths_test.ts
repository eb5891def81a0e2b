import { assertEquals } from "@std/assert";
import { directoryPrefix, isAbsolutePath } from "../../src/config/paths.ts";

Deno.test("drive letters and backslashes are special only on Windows", () => {
  const parse = (path: string, os: string) => [isAbsolutePath(path, os), directoryPrefix(path, os)];
  assertEquals(parse("C:\\shop\\cluster.toml", "windows"), [true, "C:/shop/"]);
  assertEquals(parse("\\\\host\\share\\cluster.toml", "windows"), [true, "//host/share/"]);
  assertEquals(parse("shop\\cluster.toml", "windows"), [false, "shop/"]);
  assertEquals(parse("C:\\shop\\cluster.toml", "linux"), [false, ""]);
  assertEquals(parse("/shop/cluster.toml", "linux"), [true, "/shop/"]);
});
