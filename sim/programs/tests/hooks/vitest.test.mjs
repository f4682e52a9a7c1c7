import fastify from "fastify";
import { Hono } from "hono";
import * as vitest from "vitest";
import handlers from "./handlers.cjs";
import jars from "./jars.cjs";

vitest.vi.setConfig({ testTimeout: 0, hookTimeout: 0 });
jars.declare(vitest, vitest.vi.fn());
handlers.declare(vitest, vitest.vi.fn(), { fastify, Hono });
