// Uses each driver that the hook of Node knows. A name that begins with `at_` stands in one line, and in what that line sends.
const fs = require("fs");
const http = require("http");

const DATABASE = { host: "db", user: "postgres" };

async function postgres() {
  // With one connection, the pool serves each caller in the turn of the one before.
  const pool = new (require("pg").Pool)({ ...DATABASE, max: 1 });
  await Promise.all([
    pool.query("SELECT $1::int AS at_first", [1]),
    pool.query({ text: "SELECT 'a' AS at_queued" }),
  ]);
  const knex = require("knex")({ client: "pg", connection: DATABASE, pool: { min: 0, max: 1 } });
  await knex.transaction(async (transaction) => {
    await transaction("pg_am").first("amname as at_builder");
    await transaction.raw("SELECT ?::int AS at_raw", [1]);
  });
}

async function redis() {
  const ioredis = new (require("ioredis"))({ host: "cache" });
  const pipeline = ioredis.pipeline().get("at_pipeline");
  await ioredis.get("at_offline");
  await pipeline.exec();
  const client = await require("@redis/client").createClient({ url: "redis://cache" }).connect();
  await client.set("at_redis", "1");
}

async function files() {
  fs.writeFileSync("/at_sync", "1");
  await Promise.all([
    fs.promises.writeFile("/at_promise", "1"),
    new Promise((done) => fs.appendFile("/at_callback", "1", done)),
  ]);
  const sqlite = new (require("libsql"))("/lines.db");
  sqlite.exec("CREATE TABLE notes (text)");
  sqlite.prepare("INSERT INTO notes VALUES ('at_sqlite')").run();
}

async function calls() {
  await fetch("http://provider/at_fetch", { method: "POST", body: "1", headers: { token: "sesame" } });
  await new Promise((done) => http.get("http://provider/at_http", done));
}

if (process.argv[2] === "provider") http.createServer((_, response) => response.end()).listen(80);
else postgres().then(redis).then(files).then(calls).then(() => process.exit(3));
