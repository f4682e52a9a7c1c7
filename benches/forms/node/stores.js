// Where jars are kept. Each action takes the values of its request.
const form = JSON.parse(process.env.FORM);
const url = process.env.DATABASE_URL;

function inRows(query, close) {
  const run = (name, values) => {
    const { text, parameters } = form.statements[name];
    return query(text, parameters.map((parameter) => values[parameter]));
  };
  return {
    async rename(values) {
      const [jar] = await run("load", values);
      await run("save", { ...jar, ...values });
    },
    deposit: (values) => run("deposit", values),
    show: async (values) => (await run("show", values))[0],
    note: (values) => run("note", values),
    notes: async () => (await run("notes", {})).map((row) => row.text),
    close,
  };
}

function withPg(db) {
  return inRows(async (text, values) => (await db.query(text, values)).rows, () => db.end());
}

const drivers = {
  pg() {
    const { Pool } = require("pg");
    return withPg(new Pool({ connectionString: url, max: 4 }));
  },
  "pg-one-client"() {
    const { Client } = require("pg");
    const client = new Client(url);
    client.connect();
    return withPg(client);
  },
  "postgres-js"() {
    const sql = require("postgres").default(url, { max: 4 });
    return inRows((text, values) => sql.unsafe(text, values, { prepare: true }), () => sql.end());
  },
  mysql2() {
    const pool = require("mysql2/promise").createPool(url);
    return inRows(async (text, values) => (await pool.execute(text, values))[0], () => pool.end());
  },
  ioredis() {
    const Redis = require("ioredis");
    const redis = new Redis(url);
    redis.hsetnx("jar:1", "name", "rent");
    redis.hsetnx("jar:1", "coins", 5);
    return {
      async rename({ id, name }) {
        const jar = await redis.hgetall(`jar:${id}`);
        await redis.hset(`jar:${id}`, form.twin ? { name } : { ...jar, name });
      },
      deposit: ({ id, amount }) => redis.hincrby(`jar:${id}`, "coins", amount),
      async show({ id }) {
        const { name, coins } = await redis.hgetall(`jar:${id}`);
        return { name, coins: Number(coins) };
      },
      note: ({ text }) => redis.rpush("notes", text),
      notes: () => redis.lrange("notes", 0, -1),
      close: () => redis.quit(),
    };
  },
};

module.exports = drivers[form.driver]();
