// Numbers in Redis.
const express = require("express");
const { createClient } = require("redis");

// Pings keep a sound connection from timing out. A silent one is replaced.
const redis = createClient({
  socket: { host: "redis", connectTimeout: 2000, socketTimeout: 5000, reconnectStrategy: () => 200 },
  pingInterval: 1000,
  disableOfflineQueue: true,
});
redis.on("error", (error) => console.error(`redis: ${error.message}`));

const app = express();

app.put("/numbers/:key", express.text({ type: "*/*" }), async (request, response) => {
  await redis.set(request.params.key, request.body);
  response.status(204).end();
});

app.get("/numbers/:key", async (request, response) => {
  const value = await redis.get(request.params.key);
  response.status(value === null ? 404 : 200).end(value);
});

app.use((error, _request, response, _next) => response.status(503).end(error.message));

redis.connect().then(() => app.listen(8000, "0.0.0.0"));
