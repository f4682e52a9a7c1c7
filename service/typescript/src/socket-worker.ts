/** The program of the thread on which the sockets of services run. */

import { parentPort } from "node:worker_threads";

import { open } from "./socket.js";

parentPort?.on("message", open).postMessage("ready");
