/** Starts the thread of the sockets, one for a process, so that a handler that blocks does not cost the connection. */

import { Worker } from "node:worker_threads";

let started: Promise<Worker> | undefined;

export function thread(): Promise<Worker> {
  return (started ??= new Promise((resolve, reject) => {
    // The flags of the process, such as its loaders, are meant for the user's program.
    const worker = new Worker(new URL("./socket-worker.js", import.meta.url), { execArgv: [] });
    worker.on("error", reject).once("exit", () => reject(new Error("it has ended")));
    worker.once("message", () => {
      // The port of a connection keeps the process alive.
      worker.once("exit", () => (started = undefined)).unref();
      resolve(worker);
    });
  }));
}
