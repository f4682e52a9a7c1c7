/** Reads the fields of a multipart form as it passes by. It holds no file, and its result does not depend on the boundary. */

import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";

// A larger field counts by its digest, as a file does.
const TEXT_BYTES_MAX = 16 << 10;
// These bound the memory of one form.
const HEAD_BYTES_MAX = 16 << 10;
const HELD_BYTES_MAX = 16 << 20;
const BYTES_OF_EMPTY_PART = 256;

export class MultipartForm {
  private readonly delimiter: Buffer;
  private readonly values = new Map<string, unknown[]>();
  /** The bytes at the end, which may begin a delimiter. The first delimiter has no line before it. */
  private tail = Buffer.from("\r\n");
  private part?: Part;
  private heldBytes = 0;

  constructor(boundary: string) {
    this.delimiter = Buffer.from(`\r\n--${boundary}`, "latin1");
  }

  add(chunk: Buffer): void {
    let bytes = Buffer.concat([this.tail, chunk]);
    for (let end; this.heldBytes <= HELD_BYTES_MAX && (end = bytes.indexOf(this.delimiter)) >= 0; ) {
      this.endPart(bytes.subarray(0, end));
      bytes = bytes.subarray(end + this.delimiter.length);
    }
    const sure = Math.max(0, bytes.length - this.delimiter.length);
    this.part?.add(bytes.subarray(0, sure));
    this.tail = bytes.subarray(sure);
  }

  /** A repeated name has a list. There are no fields if the form is malformed or has too many. */
  fields(): object | undefined {
    if (this.heldBytes > HELD_BYTES_MAX || !this.part?.isEpilogue(this.tail)) return undefined;
    return Object.fromEntries([...this.values].map(([name, items]) => [name, items.length === 1 ? items[0] : items]));
  }

  private endPart(rest: Buffer): void {
    const { part } = this;
    this.part = new Part();
    if (!part) return;
    part.add(rest);
    const field = part.field();
    this.heldBytes += field ? field.bytes + BYTES_OF_EMPTY_PART : Infinity;
    if (!field) return;
    const items = this.values.get(field.name) ?? [];
    items.push(field.value);
    this.values.set(field.name, items);
  }
}

/** What stands between two delimiters: a head, an empty line, and the content. */
class Part {
  private head?: string;
  /** The beginning of the head, and later of the content. */
  private beginning = Buffer.alloc(0);
  private readonly hash = createHash("sha256");

  add(bytes: Buffer): void {
    if (this.beginning.length <= (this.head === undefined ? HEAD_BYTES_MAX : TEXT_BYTES_MAX)) this.beginning = Buffer.concat([this.beginning, bytes]);
    if (this.head !== undefined) return void this.hash.update(bytes);
    const end = this.beginning.subarray(0, HEAD_BYTES_MAX).indexOf("\r\n\r\n");
    if (end < 0) return;
    this.head = this.beginning.toString("utf8", 0, end);
    this.beginning = this.beginning.subarray(end + 4);
    this.hash.update(this.beginning);
  }

  /** Two hyphens follow the last delimiter. */
  isEpilogue(rest: Buffer): boolean {
    return (this.head ?? Buffer.concat([this.beginning, rest]).toString("latin1")).startsWith("--");
  }

  field(): { name: string; value: unknown; bytes: number } | undefined {
    if (this.head === undefined) return undefined;
    const disposition = /^content-disposition:(.*)$/im.exec(this.head)?.[1] ?? "";
    const [name, filename] = [parameterOf(disposition, "name") ?? "", parameterOf(disposition, "filename*") ?? parameterOf(disposition, "filename")];
    const isText = filename === undefined && this.beginning.length <= TEXT_BYTES_MAX && isUtf8(this.beginning);
    const value = isText ? this.beginning.toString() : { filename, sha256: this.hash.digest("hex") };
    return { name, value, bytes: this.head.length + (isText ? this.beginning.length : 0) };
  }
}

/** A parameter of a header, such as the `boundary` of a content type. */
export function parameterOf(header: string, wanted: string): string | undefined {
  for (const [, name, quoted, plain] of header.matchAll(/;\s*([^\s;=]+)=(?:"((?:[^"\\]|\\.)*)"|([^\s;]*))/g)) {
    if (name?.toLowerCase() === wanted) return quoted ?? plain;
  }
  return undefined;
}
