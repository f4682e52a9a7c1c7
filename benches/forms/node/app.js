// The application in Express.
const express = require("express");
const store = require("./stores");

const change = (action) => async (request, response) => {
  await action({ ...request.body, ...request.params });
  response.json({ ok: true });
};
const read = (action) => async (request, response) => response.json(await action(request.params));

module.exports = express()
  .use(express.json())
  .post("/jars/:id/name", change(store.rename))
  .post("/jars/:id/deposits", change(store.deposit))
  .get("/jars/:id", read(store.show))
  .post("/notes", change(store.note))
  .get("/notes", read(store.notes));
