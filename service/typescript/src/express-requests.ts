/** Gives each run of a decision a request of its own, so that no run sees what another has changed or consumed. */

import { Readable } from "node:stream";

import type { Request, Response } from "express";

import { copyIfPossible } from "./copies.js";
import { Declined } from "./errors.js";
import { HELD_BYTES_MAX } from "./sent-bodies.js";

const RENEWED = new Set<unknown>(["body", "rawBody", "params", "query", "headers", "headersDistinct", "rawHeaders", "cookies", "signedCookies", "file", "files"]);

/** Reads the body, if no parser has done so. Otherwise, and without a body, there is nothing to wait for. */
export function readUnparsedBody(request: Request): Promise<Buffer> | undefined {
  const hasBody = "transfer-encoding" in request.headers || Number(request.headers["content-length"]) > 0;
  return hasBody && request.readable ? readBody(request) : undefined;
}

/** Its inputs are copied when the run first asks for them, and what the run assigns stays with it. As a stream it has the `unparsed` body. */
export function requestOfRun(request: Request, unparsed: Buffer | undefined, responseOfRun: () => Response): Request {
  const own = new Map<string | symbol, unknown>();
  const stream = unparsed && Readable.from(copyOnDemand(unparsed), { objectMode: false });
  return new Proxy(request, {
    get(_, name, receiver) {
      if (name === "res") return responseOfRun();
      if (!own.has(name) && RENEWED.has(name)) own.set(name, renewed(Reflect.get(request, name)));
      if (own.has(name)) return own.get(name);
      return stream && name in stream && !(name in Object.prototype) ? boundMember(stream, name) : (Reflect.get(request, name, receiver) as unknown);
    },
    set(_, name, value) {
      // Node's own fields belong to the connection, and a setter, such as that of cookie-session, must be called.
      const isShared = typeof name === "symbol" || name.startsWith("_") || Object.getOwnPropertyDescriptor(request, name)?.set !== undefined;
      return isShared && !RENEWED.has(name) ? Reflect.set(request, name, value) : Boolean(own.set(name, value));
    },
    deleteProperty: (_, name) => Boolean(own.set(name, undefined)),
    has: (_, name) => (own.has(name) ? own.get(name) !== undefined : name in request),
  });
}

/** A deep copy. An object that hides its contents, such as a stream, is shared. */
function renewed(value: unknown, copies = new Map<object, unknown>()): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  if (copies.has(value)) return copies.get(value);
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (Array.isArray(value)) {
    const items = [...(value as unknown[])];
    copies.set(value, items);
    for (let n = 0; n < items.length; n++) items[n] = renewed(items[n], copies);
    return items;
  }
  if (prototype !== null && prototype !== Object.prototype) return copyIfPossible(value);
  const fields = (prototype ? { ...value } : Object.assign(Object.create(null), value)) as Record<string, unknown>;
  copies.set(value, fields);
  for (const name of Object.keys(fields)) fields[name] = renewed(fields[name], copies);
  return fields;
}

function boundMember(stream: Readable, name: string | symbol): unknown {
  const member = Reflect.get(stream, name) as unknown;
  return typeof member === "function" ? member.bind(stream) : member;
}

function* copyOnDemand(body: Buffer): Generator<Buffer> {
  yield Buffer.from(body);
}

async function readBody(request: Request): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    // A destroyed request could get no response.
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer | string>) {
      size += chunk.length;
      if (size > HELD_BYTES_MAX) break;
      chunks.push(typeof chunk === "string" ? Buffer.from(chunk, request.readableEncoding ?? undefined) : chunk);
    }
  } catch {
    throw new Declined("the body has broken off, so the request has no effect; send it again", { status: 400 });
  }
  if (size <= HELD_BYTES_MAX) return Buffer.concat(chunks);
  request.resume();
  throw new Declined(`the body has more than ${HELD_BYTES_MAX >> 20} MiB, so the request has no effect; send a smaller one`, { status: 413 });
}
