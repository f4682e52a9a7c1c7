/**
 * The body of a request as its client has sent it.
 *
 * A parser consumes the body before a route sees it, and a middleware may change the result. So this module listens to the HTTP
 * servers of the process, and notes the bytes that others read. It reads none itself, so the limits of parsers hold.
 */

import { isUtf8 } from "node:buffer";
import { type Hash, createHash } from "node:crypto";
import { subscribe } from "node:diagnostics_channel";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { parse as parseForm } from "node:querystring";
import { brotliDecompressSync, gunzipSync, inflateSync, zstdDecompressSync } from "node:zlib";

import { MultipartForm, parameterOf } from "./multipart.js";

/** So much of one body is held at most. */
export const HELD_BYTES_MAX = 32 << 20;
// This is the bound for bodies that are unlikely to be parsed whole, or to reach a decision. A larger one is digested as it passes.
const SMALL_BYTES_MAX = 1 << 20;

const FORM = /^application\/x-www-form-urlencoded/i;
const JSON_TYPE = /^[^;]*[/+]json/i;
const DECOMPRESSORS = new Map<string, (bytes: Buffer, options: { maxOutputLength: number }) => Buffer>([
  ["gzip", gunzipSync],
  ["deflate", inflateSync],
  ["br", brotliDecompressSync],
  ["zstd", zstdDecompressSync],
]);

const bodies = new WeakMap<object, SentBody>();

subscribe("http.server.request.start", (message) => {
  const { request } = message as { request: IncomingMessage };
  const [body, push] = [new SentBody(request.headers), request.push.bind(request)];
  bodies.set(request, body);
  // A listener for `data` would start the stream before its parser listens.
  request.push = (chunk: unknown, encoding) => {
    if (Buffer.isBuffer(chunk)) body.add(chunk);
    return push(chunk, encoding);
  };
});

/** There is none for a request that no server of `node:http` has received, such as a mock. */
export function sentBodyOf(request: object): SentBody | undefined {
  return bodies.get(request);
}

export class SentBody {
  size = 0;
  private readonly type: string;
  private readonly encoding: string;
  private readonly hasKey: boolean;
  private chunks: Buffer[] = [];
  private digest?: BodyDigest;

  constructor(headers: IncomingHttpHeaders) {
    this.type = headers["content-type"] ?? "";
    this.encoding = headers["content-encoding"]?.toLowerCase() ?? "identity";
    this.hasKey = "idempotency-key" in headers;
  }

  add(chunk: Buffer): void {
    this.size += chunk.length;
    // The reader may change a chunk in place.
    if (this.size <= SMALL_BYTES_MAX || (this.size <= HELD_BYTES_MAX && this.isWorthHolding())) return void this.chunks.push(Buffer.from(chunk));
    this.digest ??= new BodyDigest(this.type);
    for (const part of [...this.chunks.splice(0), chunk]) this.digest.add(part);
  }

  /** Its text, the fields of its form, or its digest. A body that has passed no parser's limit is taken apart only if it is small. */
  content(wasParsed: boolean): unknown {
    if (this.digest) return this.digest.result();
    const bytesMax = wasParsed ? HELD_BYTES_MAX : SMALL_BYTES_MAX;
    const bytes = this.decompressed(Buffer.concat(this.chunks), bytesMax);
    if (bytes.length > bytesMax || boundaryOf(this.type) || !isUtf8(bytes)) return new BodyDigest(this.type).add(bytes).result();
    const text = bytes.toString();
    // curl gives JSON this type, too.
    if (!FORM.test(this.type) || /^\s*([[{]|$)/.test(text)) return bytes;
    const fields = parseForm(text, "&", "=", { maxKeys: 0 });
    // In another character set, different values would be read as the same.
    return JSON.stringify(fields).includes("\ufffd") ? bytes : fields;
  }

  private isWorthHolding(): boolean {
    return this.hasKey && (JSON_TYPE.test(this.type) || FORM.test(this.type) || DECOMPRESSORS.has(this.encoding));
  }

  private decompressed(bytes: Buffer, maxOutputLength: number): Buffer {
    try {
      return DECOMPRESSORS.get(this.encoding)?.(bytes, { maxOutputLength }) ?? bytes;
    } catch {
      // It is broken or too large, so it counts by its bytes.
      return bytes;
    }
  }
}

/** The fields of a multipart form, or else the SHA-256 of the bytes. */
class BodyDigest {
  private readonly hash: Hash = createHash("sha256");
  private readonly form?: MultipartForm;

  constructor(type: string) {
    const boundary = boundaryOf(type);
    this.form = boundary ? new MultipartForm(boundary) : undefined;
  }

  add(chunk: Buffer): this {
    this.hash.update(chunk);
    this.form?.add(chunk);
    return this;
  }

  result(): object {
    return this.form?.fields() ?? { sha256: this.hash.copy().digest("hex") };
  }
}

function boundaryOf(type: string): string | undefined {
  return /^multipart\//i.test(type) ? parameterOf(type, "boundary") : undefined;
}
