/**
 * The response that one run of a decision writes.
 *
 * It is a response of the app without a socket, so all of Express's methods work, and nothing reaches the client before the commit.
 */

import { type OutgoingHttpHeader, type OutgoingHttpHeaders, ServerResponse } from "node:http";
import { type Readable, finished } from "node:stream";

import type { Request, Response } from "express";

import type { Header } from "./kept-responses.js";

/** A decision adds to these, and replaces other headers of a middleware. */
export const LIST_HEADERS = ["set-cookie", "link", "vary"];
// They follow from the body whenever it is sent.
const FRAMING_HEADERS = ["content-length", "transfer-encoding"];
// Each needs the client's connection during the run.
const STREAMING_METHODS = ["write", "flushHeaders", "addTrailers", "writeContinue", "writeEarlyHints", "writeProcessing", "sendFile", "download"];

type RenderCallback = (error: Error | null, html: string) => void;

export class Draft {
  readonly response: Response;
  /** What the run has sent, if it has. */
  body?: Buffer;
  /** The run fails with the first of these, even if it has caught it. */
  readonly failures: unknown[] = [];
  readonly renderings: Promise<void>[] = [];
  isClosed = false;
  private readonly express: Response;

  constructor(request: Request, private readonly real: Response, status: number) {
    this.express = Object.getPrototypeOf(real) as Response;
    const response = (this.response = Object.setPrototypeOf(new ServerResponse(request), this.express) as Response);
    for (const [name, attached] of Object.entries(real)) if (!(name in response)) Reflect.set(response, name, attached);
    // Whether the client's cache is fresh is decided anew for each repeat.
    const req = Object.create(request, { fresh: { value: false }, next: { value: (error: unknown) => this.passOn(error) } }) as Request;
    Object.assign(response, { req, locals: { ...real.locals }, statusCode: status }, this.overrides());
    for (const name of STREAMING_METHODS) Reflect.set(response, name, () => this.refuseStream(`response.${name}`));
    for (const name of ["headersSent", "writableEnded"]) Object.defineProperty(response, name, { get: () => this.body !== undefined });
    response.on("pipe", (source: Readable) => {
      source.unpipe(response);
      this.refuseStream("a pipe");
    });
  }

  headers(): Header[] {
    return listOfHeaders(this.response.getHeaders()).filter(([name]) => !FRAMING_HEADERS.includes(name));
  }

  /** The listeners also run if the client has gone, since its retry will be a repeat. */
  followUp(): void {
    Object.assign(this.real.locals, this.response.locals);
    finished(this.real, () => {
      this.response.emit("finish");
      this.response.emit("close");
    });
  }

  private overrides(): object {
    const { response, real, express } = this;
    return {
      getHeader: (name: string) => express.getHeader.call(response, name) ?? (LIST_HEADERS.includes(name.toLowerCase()) ? undefined : real.getHeader(name)),
      removeHeader: (name: string) => this.removeHeader(name.toLowerCase()),
      writeHead: (status: number, ...rest: unknown[]) => this.writeHead(status, rest.find((it) => typeof it === "object")),
      send: (body: unknown) => this.send(body),
      end: (...given: unknown[]) => this.end(given),
      render: (view: string, ...rest: unknown[]) => this.render(view, rest),
    };
  }

  private removeHeader(name: string): void {
    if (this.real.hasHeader(name) && name !== "content-type" && !FRAMING_HEADERS.includes(name)) {
      this.fail(`a decision cannot remove the header ${name}, since a middleware sets it anew for each repeat; remove it in a middleware`);
    }
    this.express.removeHeader.call(this.response, name);
  }

  private writeHead(status: number, headers: unknown): Response {
    if (Array.isArray(headers)) {
      const list = headers.flat() as string[];
      for (let n = 0; n < list.length; n += 2) this.response.appendHeader(list[n] as string, list[n + 1] as string);
    } else {
      for (const [name, value] of Object.entries(headers ?? {})) this.response.setHeader(name, value as OutgoingHttpHeader);
    }
    return this.response.status(status);
  }

  private send(body: unknown): Response {
    const hasOwnTag = this.response.hasHeader("etag");
    this.express.send.call(this.response, body);
    // Express derives it again from the kept body.
    if (!hasOwnTag && this.body?.length) this.express.removeHeader.call(this.response, "etag");
    return this.response;
  }

  private end(given: unknown[]): Response {
    const [chunk, encoding] = given.filter((it) => typeof it !== "function") as [(string | Uint8Array)?, BufferEncoding?];
    if (this.isClosed) console.warn("a response is not sent, since its decision has ended; await all that responds");
    else if (this.body && chunk) this.fail("a decision has sent two responses; return after the first");
    this.body ??= typeof chunk === "string" ? Buffer.from(chunk, encoding) : Buffer.from(chunk ?? []);
    const callback = given.find((it) => typeof it === "function");
    return callback ? this.response.once("finish", callback as () => void) : this.response;
  }

  /** An engine may call back later, so the run must wait for it. */
  private render(view: string, given: unknown[]): void {
    const callback = given.find((it) => typeof it === "function") as RenderCallback | undefined;
    const render = this.express.render.bind(this.response);
    const rendered = new Promise<Parameters<RenderCallback>>((resolve) => render(view, given.find((it) => typeof it === "object") ?? {}, (...result) => resolve(result)));
    const respond: RenderCallback = callback ?? ((error, html) => (error ? this.passOn(error) : this.response.send(html)));
    this.renderings.push(rendered.then((result) => respond(...result)).catch((error: unknown) => this.passOn(error)));
  }

  /** Takes the place of `next`, by which `format` and `render` fail. */
  private passOn(error: unknown): void {
    this.failures.push(error ?? new TypeError("a decision cannot pass its request on; choose the route in a middleware"));
  }

  private refuseStream(means: string): void {
    const remedy = "send it whole with `response.send`, or redirect to a route that only reads";
    const message = `a decision cannot respond by ${means}, since its response is kept with its events; ${remedy}`;
    // An error in a late callback would end the process.
    if (this.isClosed) console.warn(message);
    else this.fail(message);
  }

  private fail(message: string): never {
    const error = new TypeError(message);
    this.failures.push(error);
    throw error;
  }
}

export function listOfHeaders(headers: OutgoingHttpHeaders): Header[] {
  return Object.entries(headers).flatMap(([name, values]) => [values ?? []].flat().map((value): Header => [name.toLowerCase(), String(value)]));
}
