// Streams, and a socket, with Fastify and Hono. It prints what it gets.
import { Readable } from "node:stream";
import fastify from "fastify";
import { Hono } from "hono";

const app = fastify().post("/:how", async (request) => request.body);
const post = { method: "POST", headers: { "content-type": "text/plain" } };
console.log((await app.inject({ ...post, url: "/pieces", payload: Readable.from(["a", "b"]) })).body);
const address = await app.listen({ host: "127.0.0.1", port: 0 });
console.log(await (await fetch(`${address}/socket`, { ...post, body: "c" })).text());
await app.close();

const endless = new ReadableStream({ start: (stream) => stream.enqueue(Buffer.from("d")) });
const reader = (await new Hono().get("/endless", () => new Response(endless)).request("/endless")).body.getReader();
console.log(Buffer.from((await reader.read()).value).toString());
await reader.cancel();
