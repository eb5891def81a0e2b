/** Uses a database through RxDB and its storage for Deno KV, as an application does: `kv_documents.mjs URL OTHER_URL`. */
// It is installed beside the copy of this program that runs, not here.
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

// Opened anew, it cannot answer from what it remembers.
const second = await open(Deno.args[1]);
const count = await second.books.count().exec();
const dear = await second.books.find({ selector: { price: { $gt: 246 } }, sort: [{ price: "asc" }] }).exec();
console.log(JSON.stringify({ inserted, twice, count, dear: dear.map(({ id }) => id) }));
await second.close();
// Timers of RxDB outlive its databases.
Deno.exit();
