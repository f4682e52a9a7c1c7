require("./jars.cjs").declare(require("node:test"), () => {});
require("./handlers.cjs").declare(require("node:test"), () => {}, { fastify: require("fastify"), ...require("hono") });
