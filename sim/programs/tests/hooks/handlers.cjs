// The jars and cases of jars.cjs for Fastify and Hono, which are called without a socket. Each handler asks its own router too.
const assert = require("assert");
const Database = require("libsql");

const database = new Database(":memory:");
database.exec("create table jar (id integer primary key, coins int, lid blob)");
let audit;

function visit(body) {
  const { coins } = database.prepare("select coins from jar").get();
  audit();
  if (body) database.prepare("update jar set coins = ?").run(coins + body.add);
  return { coins };
}

const clients = {
  fastify({ fastify }) {
    const app = fastify().all("/jars/:id", async (request) => {
      await app.inject("/inner");
      return visit(request.body);
    });
    return async (method, url, payload) => (await app.inject({ method, url, payload })).json();
  },
  hono({ Hono }) {
    const jars = new Hono().all("/:id", async (context) => {
      await jars.request("/an/inner");
      return context.json(visit(context.req.method === "POST" && (await context.req.json())));
    });
    const app = new Hono().use((_, next) => next()).route("/jars", jars);
    return async (method, url, body) => (await app.request(url, { method, body: JSON.stringify(body) })).json();
  },
};

exports.declare = ({ describe, beforeEach, it }, mock, frameworks) => {
  for (const [name, client] of Object.entries(clients)) {
    describe(name, () => {
      const ask = client(frameworks);
      beforeEach(() => void database.exec("replace into jar values (1, 5, x'00ff')"));
      it("deposits", async () => {
        audit = () => {};
        await ask("POST", "/jars/1?by=a%20b", { add: 1 });
        assert.equal((await ask("GET", "/jars/1")).coins, 6);
      });
      it("fails", async () => {
        audit = mock;
        assert.equal((await ask("GET", "/jars/1")).coins, 0);
      });
    });
  }
};
