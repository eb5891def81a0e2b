// Continues the site that library_test.ts assembles from the guides' recipes. Those define `app`, `client`,
// `breaker`, `limiter` and `getBanner`.
app.get("/account/login", (request, response) => response.send(request.session.user = "ada"));
app.get("/account/name", (request, response) => response.send(request.session.user ?? "nobody"));
app.get("/account/logout", (request, response) => {
  request.session.destroy();
  response.end();
});
app.get("/", async (_request, response) => response.send(await getBanner()));
const server = app.listen(0, "127.0.0.1");
await once(server, "listening");
const get = (path, cookie = "") =>
  fetch(`http://127.0.0.1:${server.address().port}${path}`, { headers: { cookie } });
const getText = async (path, cookie) => await (await get(path, cookie)).text();
const listSessions = () => client.list({ prefix: "sessions/shop/" }).toArray();

// A session is stored with its cookie's lifetime, renewed by each request and deleted by a logout.
const login = await get("/account/login");
await login.text();
const [cookie] = login.headers.get("set-cookie").split(";");
const [{ key, ttlMs }] = await listSessions();
assert(ttlMs > 25 * 60_000 && ttlMs <= 30 * 60_000, `${ttlMs}`);
await client.touch(key, { ttlMs: 10 * 60_000 });
assert.deepEqual([await getText("/account/name", cookie), await getText("/account/name")], ["ada", "nobody"]);
assert((await client.get(key)).ttlMs > 25 * 60_000);
await getText("/account/logout", cookie);
while ((await listSessions()).length > 0);
assert.equal(await getText("/account/name", cookie), "nobody");

// Without an insurance limiter, which would hide a failure of the store.
const strict = new RateLimiterDrafty({
  storeClient: client,
  keyPrefix: "rate/login",
  points: 5,
  duration: 600,
});
const attempts = await Promise.allSettled(Array.from({ length: 30 }, () => strict.consume("ada")));
const admitted = attempts.filter(({ status }) => status === "fulfilled").map(({ value }) => value);
assert.deepEqual(admitted.map(({ remainingPoints }) => remainingPoints).sort(), [0, 1, 2, 3, 4]);
assert.equal(admitted.filter(({ isFirstInDuration }) => isFirstInDuration).length, 1);
for (const { value, reason } of attempts) assert((value ?? reason).msBeforeNext > 300_000, reason);
assert.equal((await strict.reward("ada", 28)).consumedPoints, 2);
await strict.block("ada", 0);
await assert.rejects(strict.consume("ada"), { consumedPoints: 7, msBeforeNext: -1 });
assert.deepEqual([await strict.delete("ada"), await strict.get("ada")], [true, null]);
await strict.set("bob", 5, 0.1);
while (await strict.get("bob") !== null); // the key expires with its window

await client.put("banner", "Sale");
assert.equal(await getText("/"), "Sale");
await limiter.block("127.0.0.1", 60);
assert.equal((await get("/")).status, 429);

// The client is still usable here, so only the breaker's signal can have caused these fallbacks.
Object.defineProperty(breaker, "signal", { get: () => AbortSignal.abort(), set() {} });
assert.equal(await getText("/"), "Welcome");
assert.equal((await get("/account/name", cookie)).status, 500);
process.exit();
