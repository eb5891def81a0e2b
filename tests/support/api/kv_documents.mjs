/** Exercises RxDB's Deno KV storage: `kv_documents.mjs URL OTHER_URL`. */
// Imported dynamically: the test installs the package next to a copy of this script.
const library = "rxdb";
const { createRxDatabase } = await import(library);
const { getRxStorageDenoKV } = await import(`${library}/plugins/storage-denokv`);

const schema = {
  version: 0,
  primaryKey: "id",
  type: "object",
  properties: {
    id: { type: "string", maxLength: 10 },
    price: { type: "integer", minimum: 0, maximum: 1_000, multipleOf: 1 },
  },
  required: ["id", "price"],
  indexes: ["price"],
};

async function open(openKvPath) {
  const storage = getRxStorageDenoKV({ openKvPath, consistencyLevel: "strong" });
  const database = await createRxDatabase({ name: "shop", storage, multiInstance: false });
  await database.addCollections({ books: { schema } });
  return database;
}

const first = await open(Deno.args[0]);
// More than RxDB writes in one atomic operation, or reads in one page.
const books = Array.from({ length: 250 }, (_, price) => ({ id: `b${price}`, price }));
const inserted = (await first.books.bulkInsert(books)).success.length;
const twice = await first.books.insert(books[0]).catch(({ code }) => code);
await (await first.books.findOne("b1").exec()).patch({ price: 999 });
await first.books.findOne("b249").remove();
await first.close();

// Reopen so that results cannot come from a cache.
const second = await open(Deno.args[1]);
const count = await second.books.count().exec();
const expensive = await second.books.find({ selector: { price: { $gt: 246 } }, sort: [{ price: "asc" }] })
  .exec();
console.log(JSON.stringify({ inserted, twice, count, expensive: expensive.map(({ id }) => id) }));
await second.close();
// RxDB's timers outlive its databases.
Deno.exit();
