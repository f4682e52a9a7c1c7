const { after, test } = require("node:test");
const request = require("supertest");
const app = require("./app");
const store = require("./stores");

after(() => store.close());

test("all changes are shown", async () => {
  await request(app).post("/jars/1/name").send({ name: "holiday" }).expect(200);
  await request(app).post("/notes").send({ text: "hello" }).expect(200);
  await request(app).post("/jars/1/deposits").send({ amount: 3 }).expect(200);
  await request(app).get("/notes").expect(200, ["hello"]);
  await request(app).get("/jars/1").expect(200, { name: "holiday", coins: 8 });
});
