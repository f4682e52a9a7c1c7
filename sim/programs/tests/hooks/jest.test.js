if (!process.env.NODE_OPTIONS.includes("--no-deprecation")) throw new Error("the script has lost its own option");
require("./jars.cjs").declare(globalThis, jest.fn());
require("./handlers.cjs").declare(globalThis, jest.fn(), { fastify: require("fastify"), ...require("hono") });
