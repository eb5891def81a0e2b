// Runs the same visits against express-session's MemoryStore and the guide's store, and compares what they keep.
// library_test.ts runs it in a project that has both, and adds the imports of `express`, `session` and
// `createSessionStore`.
import assert from "node:assert/strict";
import { once } from "node:events";
import process from "node:process";
import { promisify } from "node:util";
import { createClient } from "@drafty/drafty/client";

const HOUR_MS = 3_600_000;
const client = createClient(process.argv[2], { timeoutMs: 60_000 });
// Every request comes two hours after the last one.
const realNow = Date.now;
let shiftMs = 0;
Date.now = () => realNow() + shiftMs;

const call = (target, method, ...args) => promisify(target[method]).apply(target, args);
const ROUTES = {
  login: (request) => request.session.user = "ada",
  read: () => {},
  write: (request) => request.session.cart = ["book"],
  browserSession: (request) => request.session.cookie.expires = false,
  rememberMe: (request) => request.session.cookie.maxAge = 100 * HOUR_MS,
  save: (request) => call(request.session, "save"),
  reload: (request) => call(request.session, "reload"),
  regenerate: (request) => call(request.session, "regenerate").then(() => ROUTES.login(request)),
  logout: (request) => call(request.session, "destroy"),
  slowReadDuringLogout: (_request, visit) => visit("logout"),
  slowReadDuringWrite: (_request, visit) => visit("write"),
};

/** Returns the stored session after each visit, with its remaining hours by its cookie and by `getTtlMs`. */
async function browse(store, getTtlMs, rolling, routes) {
  const app = express();
  let cookie = "";
  let id;
  const visit = async (route) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}/${route}`, {
      headers: { cookie },
    });
    assert.equal(await response.text(), "ok");
    cookie = response.headers.get("set-cookie")?.split(";")[0] ?? cookie;
  };
  const options = { secret: "s", resave: false, saveUninitialized: false, cookie: { maxAge: 5 * HOUR_MS } };
  app.use(session({ ...options, store, rolling }));
  app.get("/:route", async (request, response) => {
    await ROUTES[request.params.route](request, visit);
    id = request.sessionID;
    response.send("ok");
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const states = [];
  for (const route of routes) {
    shiftMs += 2 * HOUR_MS;
    await visit(route);
    const data = await call(store, "get", id);
    const hours = data &&
      [getRemainingMs(data), await getTtlMs(data, id)].map((ms) => Math.round(ms / HOUR_MS));
    states.push(data ? { route, user: data.user, cart: data.cart, hours } : { route });
  }
  server.close();
  return states;
}

function getRemainingMs({ cookie: { expires } }) {
  return expires ? new Date(expires) - Date.now() : 24 * HOUR_MS;
}

const store = createSessionStore(client, "both/");
const getKeyTtlMs = async (_data, id) => (await client.get(`both/${id}`)).ttlMs;
for (const rolling of [false, true]) {
  for (const route of Object.keys(ROUTES)) {
    const routes = ["login", "read", "read", "read", route, "read", "save", "write"];
    const expected = await browse(new session.MemoryStore(), getRemainingMs, rolling, routes);
    assert.deepEqual(await browse(store, getKeyTtlMs, rolling, routes), expected);
  }
}

// Another request saves or destroys the session between the read and the write of a touch.
for (const [method, ...args] of [["set", { cookie: {}, user: "new" }], ["destroy"]]) {
  const get = async (key) => {
    const entry = await client.get(key);
    await call(store, method, "raced", ...args);
    return entry;
  };
  await call(store, "set", "raced", { cookie: {}, user: "old" });
  await call(createSessionStore({ get, atomic: () => client.atomic() }, "both/"), "touch", "raced", {
    cookie: {},
  });
  assert.deepEqual(await call(store, "get", "raced"), args[0] ?? null);
}
await client.close();
