/** A real bus, a service, and servers for apps of Express. `DACAPO` names the binary. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

import type { Express } from "express";

import { Service } from "../src/index.js";

export interface Answer {
  status: number;
  body: string;
  headers?: [string, string][];
  body_encoding?: string;
  secret_hash?: string;
  sent_hash?: string;
  user_hash?: string;
  request: { route: string; parameters: object; time: number };
}

export interface Reply {
  status: number;
  headers: Headers;
  text: string;
  isReplayed: boolean;
}

export type Post = (path: string, key?: string, body?: RequestInit["body"], headers?: Record<string, string>) => Promise<Reply>;

export class World {
  readonly service: Service<number>;
  private readonly endings: (() => unknown)[] = [];

  constructor(readonly address: string) {
    this.service = new Service("shop", () => 0, { address }).fold("Used", (count) => count + 1);
  }

  /** Runs `work`, and then ends all that it has started. */
  static async during(work: (world: World) => Promise<void>): Promise<void> {
    const folder = mkdtempDisposableSync(join(tmpdir(), "express-"));
    const bus = spawn(process.env.DACAPO ?? "dacapo", ["serve", "--json", "--db", join(folder.path, "bus.db"), "--listen", "127.0.0.1:0"]);
    const [listening] = (await once(createInterface(bus.stdout), "line")) as [string];
    const world = new World((JSON.parse(listening) as { bus: string }).bus);
    try {
      await world.service.start();
      await work(world);
    } finally {
      for (const end of world.endings) await end();
      await world.service.stop();
      bus.kill();
      await once(bus, "exit");
      folder.remove();
    }
  }

  async listen(app: Express): Promise<Post> {
    const server = app.set("env", "test").listen(0, "127.0.0.1");
    this.endings.push(() => server.close());
    await once(server, "listening");
    return poster((server.address() as AddressInfo).port);
  }

  async events<Data = unknown>(query: string): Promise<{ key: string; data: Data; attributes?: Record<string, string> }[]> {
    const response = await fetch(`${this.address}/v1/events?requests=true&limit=1000&${query}`);
    return ((await response.json()) as { events: [] }).events;
  }

  async lastAnswers(count: number): Promise<Answer[]> {
    return (await this.events<Answer>("type=RequestAnswered")).slice(-count).map(({ data }) => data);
  }
}

/** A text is sent as JSON, unless the headers say otherwise. */
export function poster(port: number): Post {
  return async (path, key = path, body = "{}", headers = {}) => {
    const all = { "idempotency-key": key, ...(typeof body === "string" && { "content-type": "application/json" }), ...headers };
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: "POST", headers: all, body, redirect: "manual" });
    const text = Buffer.from(await response.arrayBuffer()).toString("latin1");
    return { status: response.status, headers: response.headers, text, isReplayed: response.headers.get("idempotent-replayed") === "true" };
  };
}
