/**
 * Examples from the Deno KV manual (https://docs.deno.com/deploy/kv/). Each starts with an empty database and
 * returns its observations, which must be the same for every implementation.
 */

interface User {
  readonly id: string;
  readonly name: string;
  readonly email: string;
  readonly favoriteColor: string;
}

const ADA: User = { id: "1", name: "Ada", email: "ada@example.com", favoriteColor: "green" };
const BOB: User = { id: "2", name: "Bob", email: "bob@example.com", favoriteColor: "green" };

async function collectValues(list: AsyncIterable<{ readonly value: unknown }>): Promise<unknown[]> {
  const values: unknown[] = [];
  for await (const { value } of list) values.push(value);
  return values;
}

export const MANUAL: Readonly<Record<string, (kv: Deno.Kv) => Promise<unknown>>> = {
  "quick start: preferences are set, read, listed and deleted": async (kv) => {
    const prefs = { username: "ada", theme: "dark", language: "en-US" };
    const result = await kv.set(["preferences", "ada"], prefs);
    const entry = await kv.get(["preferences", "ada"]);
    const both = await kv.getMany([["preferences", "ada"], ["preferences", "grace"]]);
    for (const name of ["cassie", "bob"]) await kv.set(["preferences", name], { username: name });
    const listed = await Array.fromAsync(kv.list({ prefix: ["preferences"] }));
    await kv.delete(["preferences", "alan"]);
    await kv.delete(["preferences", "bob"]);
    const left = await Array.fromAsync(kv.list({ prefix: ["preferences"] }));
    return { result, entry, both, listed, left };
  },

  "quick start: preferences are created only once": async (kv) => {
    const key = ["preferences", "alan"];
    const value = { username: "alan", theme: "light", language: "en-GB" };
    const create = () => kv.atomic().check({ key, versionstamp: null }).set(key, value).commit();
    return [await create(), await create(), await kv.get(key)];
  },

  "quick start: an index whose value is a key": async (kv) => {
    const prefs = { username: "ada", email: "ada@example.com" };
    const key = ["preferences", prefs.username];
    await kv.set(key, prefs);
    await kv.set(["preferencesByEmail", prefs.email], key);
    const found = await kv.get<string[]>(["preferencesByEmail", "ada@example.com"]);
    return [found, await kv.get(found.value ?? [])];
  },

  "quick start: a watch triggers reading new messages": async (kv) => {
    const seen: unknown[] = [];
    await kv.set(["last_message_id", "room"], "1");
    await kv.set(["messages", "room", "1", ""], "hello");
    let last = "";
    for await (const [{ value: id }] of kv.watch<[string]>([["last_message_id", "room"]])) {
      const range = { start: ["messages", "room", last, "x"], end: ["messages", "room", id ?? "", "x"] };
      seen.push(await collectValues(kv.list(range)));
      last = id ?? "";
      if (seen.length === 2) break;
      await kv.atomic().set(["messages", "room", "2", ""], "again").set(["last_message_id", "room"], "2")
        .commit();
    }
    return seen;
  },

  "operations: get at both consistency levels, and getMany": async (kv) => {
    await kv.set(["config"], "value");
    for (const name of ["sam", "taylor", "alex"]) await kv.set(["users", name], name);
    return [
      await kv.get<string>(["config"]),
      await kv.get<string>(["config"], { consistency: "eventual" }),
      await kv.getMany<[string, string, string]>([["users", "sam"], ["users", "taylor"], ["users", "alex"]]),
    ];
  },

  "operations: lists by prefix, start, end and range, in both directions": async (kv) => {
    for (const name of ["sam", "taylor", "alex", "zoe"]) await kv.set(["users", name], name);
    await kv.set(["users"], "excluded from the prefix");
    return [
      await Array.fromAsync(kv.list<string>({ prefix: ["users"] })),
      await collectValues(kv.list<string>({ prefix: ["users"] }, { limit: 2 })),
      await collectValues(kv.list<string>({ prefix: ["users"], start: ["users", "taylor"] })),
      await collectValues(kv.list<string>({ prefix: ["users"], end: ["users", "taylor"] })),
      await collectValues(kv.list<string>({ start: ["users", "a"], end: ["users", "n"] })),
      await collectValues(kv.list<string>({ prefix: ["users"], start: ["users", "sam"] }, { reverse: true })),
      await collectValues(kv.list<string>({ prefix: ["us"] })),
      await collectValues(kv.list<string>({ prefix: [] }, { batchSize: 1 })),
    ];
  },

  "operations: sum, min and max": async (kv) => {
    const key = ["accounts", "alex"];
    const after = async (type: "sum" | "min" | "max", value: bigint) => {
      await kv.atomic().mutate({ type, key, value: new Deno.KvU64(value) }).commit();
      return await kv.get(key);
    };
    return [
      await after("sum", 100n),
      await after("sum", 2n ** 64n - 1n),
      await after("min", 50n),
      await after("min", 70n),
      await after("max", 60n),
      await after("max", 7n),
    ];
  },

  "operations: a watch of two keys": async (kv) => {
    const seen: unknown[] = [];
    for await (const entries of kv.watch([["foo"], ["bar"]])) {
      seen.push(entries);
      if (seen.length === 1) await kv.set(["foo"], "bar");
      if (seen.length === 2) await kv.atomic().delete(["foo"]).set(["bar"], 1).commit();
      if (seen.length === 3) break;
    }
    return seen;
  },

  "transactions: transfers never lose funds or overdraw an account": async (kv) => {
    const transfer = async (sender: string, receiver: string, amount: number): Promise<string> => {
      const from = ["account", sender];
      const to = ["account", receiver];
      for (;;) {
        const [sent, received] = await kv.getMany<[number, number]>([from, to]);
        if (sent.value === null || received.value === null) return "no such account";
        if (sent.value < amount) return `Insufficient funds to transfer ${amount} from ${sender}`;
        const { ok } = await kv.atomic().check(sent).check(received)
          .set(from, sent.value - amount).set(to, received.value + amount).commit();
        if (ok) return "done";
      }
    };
    await kv.set(["account", "alice"], 100);
    await kv.set(["account", "bob"], 5);
    const results = await Promise.all([
      transfer("alice", "bob", 10),
      transfer("alice", "bob", 20),
      transfer("bob", "carol", 1),
      transfer("bob", "alice", 1_000),
    ]);
    return [results, await collectValues(kv.list({ prefix: ["account"] }))];
  },

  "secondary indexes: one to one": async (kv) => {
    const insert = (user: User) => {
      const primaryKey = ["users", user.id];
      const byEmailKey = ["users_by_email", user.email];
      return kv.atomic().check({ key: primaryKey, versionstamp: null })
        .check({ key: byEmailKey, versionstamp: null })
        .set(primaryKey, user).set(byEmailKey, user).commit();
    };
    const inserted = [await insert(ADA), await insert({ ...BOB, email: ADA.email }), await insert(BOB)];
    const found = await kv.get<User>(["users_by_email", BOB.email]);
    const read = await kv.get<User>(["users", "1"]);
    const removed = await kv.atomic().check(read).delete(["users", "1"])
      .delete(["users_by_email", read.value?.email ?? ""]).commit();
    return { inserted, found, removed, left: await Array.fromAsync(kv.list({ prefix: [] })) };
  },

  "secondary indexes: one to many": async (kv) => {
    for (const user of [BOB, ADA]) {
      await kv.atomic().check({ key: ["users", user.id], versionstamp: null }).set(["users", user.id], user)
        .set(["users_by_favorite_color", user.favoriteColor, user.id], user).commit();
    }
    return await collectValues(kv.list<User>({ prefix: ["users_by_favorite_color", "green"] }));
  },

  "key space: ordering of all key part types": async (kv) => {
    const keys: Deno.KvKey[] = [
      ["users", 42, "profile"],
      ["files", new Uint8Array([1, 2, 3]), "metadata"],
      ["teams", "engineering", "members", 1n],
      ["invoices", 2023, "Q1", "summary"],
      ["abc", "def"],
      ["ab", "cdef"],
      ["abc", "", "def"],
      ...[
        1,
        2,
        -1,
        -0.5,
        -0,
        0,
        Infinity,
        -Infinity,
        NaN,
        0n,
        -5n,
        5n,
        true,
        false,
        "z",
        "é",
        new Uint8Array(),
      ]
        .map((part) => ["part", part]),
    ];
    for (const key of keys) await kv.set(key, key);
    return await Array.fromAsync(kv.list({ prefix: [] }));
  },

  "key space: all value types": async (kv) => {
    const cyclic: Record<string, unknown> = {};
    cyclic["b"] = { a: cyclic };
    const values = [
      undefined,
      null,
      true,
      false,
      42,
      -42.5,
      42n,
      "hello",
      new Uint8Array([1, 2, 3]),
      [1, 2, 3],
      { a: 1, b: 2, c: 3 },
      new Map([["a", 1], ["b", 2]]),
      new Set([1, 2, 3]),
      new Date("2023-04-23"),
      /abc/,
      cyclic,
      new Deno.KvU64(42n),
    ];
    for (const [i, value] of values.entries()) await kv.set([i], value);
    return await collectValues(kv.list({ prefix: [] }));
  },

  "key space: each atomic operation has a single, increasing versionstamp": async (kv) => {
    const first = await kv.atomic().set(["a"], 1).set(["b"], 1).commit();
    const second = await kv.set(["c"], 1);
    const entries = await kv.getMany([["a"], ["b"], ["c"]]);
    const [a, b, c] = entries.map(({ versionstamp }) => versionstamp ?? "");
    return [first.ok && first.versionstamp === a, a === b, c === second.versionstamp, (c ?? "") > (b ?? "")];
  },

  "expiration: unexpired keys are visible": async (kv) => {
    const result = await kv.atomic().set(["users", 1], "x", { expireIn: 60_000 })
      .set(["verificationTokens", "t"], 1, { expireIn: 60_000 }).commit();
    return [result, await Array.fromAsync(kv.list({ prefix: [] }))];
  },

  "data modeling: a post with its author": async (kv) => {
    const author = { username: "acdoyle", fullName: "Arthur Conan Doyle" };
    await kv.set(["authors", author.username], author);
    const post = { slug: "one", createdAt: new Date(5), authorUsername: author.username };
    await kv.set(["posts", post.slug], post);
    const { value } = await kv.get<typeof post>(["posts", "one"]);
    const { value: by } = await kv.get<typeof author>(["authors", value?.authorUsername ?? ""]);
    return { ...value, author: by };
  },

  "reference: a cursor resumes a list": async (kv) => {
    for (let i = 0; i < 7; i++) await kv.set(["n", i], i);
    const pages: unknown[] = [];
    for (const reverse of [false, true]) {
      for (
        const selector of [
          { prefix: ["n"] },
          { start: ["n", 1], end: ["n", 6] },
          { start: ["m"], end: ["o"] },
        ]
      ) {
        let cursor = "";
        do {
          const list = kv.list(selector, { limit: 3, cursor, reverse });
          const values = await collectValues(list);
          if (values.length < 3) await list.next();
          cursor = values.length === 0 ? "" : list.cursor;
          pages.push(values, cursor);
        } while (cursor !== "");
      }
    }
    return pages;
  },

  "reference: a key that ends with the versionstamp of its commit": async (kv) => {
    const results = [
      await kv.set(["log", kv.commitVersionstamp()], "one"),
      await kv.atomic().set(["log", kv.commitVersionstamp()], "two").set(["last"], 2).commit(),
    ];
    const entries = await Array.fromAsync(kv.list({ prefix: ["log"] }));
    return [results.length, entries.map(({ key, value, versionstamp }) => [key[1] === versionstamp, value])];
  },

  "reference: an empty atomic operation gets a versionstamp": async (kv) => {
    const a = await kv.atomic().commit();
    const b = await kv.atomic().commit();
    return a.ok && b.ok && a.versionstamp < b.versionstamp;
  },
};
