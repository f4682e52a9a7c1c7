// What the programs for Node have in common: `PUT /numbers` adds the number in its body, and `GET /numbers` lists all.

const fs = require("node:fs/promises");
const http = require("node:http");
const { text } = require("node:stream/consumers");

exports.MISTAKE = "MISTAKE" in process.env;

const sync = async (path) => {
  const file = await fs.open(path);
  await file.sync().finally(() => file.close());
};

exports.load = () => fs.readFile("numbers", "utf8").then(JSON.parse, () => []);

// Replaces the file at once, and durably.
exports.save = async (numbers, temporary) => {
  await fs.writeFile(temporary, JSON.stringify(numbers));
  await sync(temporary);
  await fs.rename(temporary, "numbers");
  await sync(".");
};

// Runs the work after all that was queued before.
let last = Promise.resolve();
exports.queued = (work) => (last = last.then(work, work));

exports.serve = (add) => {
  const answer = async (request) =>
    request.method === "GET" ? (await exports.load()).join(" ") : add(Number(await text(request))).then(() => "");
  const handle = (request, response) =>
    answer(request).then(
      (body) => response.end(body),
      (error) => response.writeHead(503).end(error.message),
    );
  http.createServer(handle).listen(80, "0.0.0.0");
};
