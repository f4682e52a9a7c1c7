/** The application's lines in the stack of an error. Compiled code is traced back by its source map. */

import { readFileSync } from "node:fs";
import { SourceMap, type SourceMapPayload } from "node:module";
import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";

export interface Place {
  path: string;
  line: number;
}

/** Whose code a frame of the stack runs. A built-in function, such as `then`, is the engine's. */
export type Author = "application" | "library" | "client" | "node" | "engine";

const FRAME = /^\s+at (?:async )?(?:.*? \()?((?:file:\/\/)?\/.*):(\d+):(\d+)\)?$/gm;
const CALLERS_MAX = 64;
// A bundler names each library in a comment, or else writes very long lines.
const BUNDLE = /^\s*\/[/*].*node_modules\/\S+\.[cm]?js|^.{2000}/m;
const BUNDLED_FILE = /^\/\/ .+\.[cm]?[jt]sx?$/;

const maps = new Map<string, { map: SourceMap; folder: string } | undefined>();
const bundles = new Map<string, boolean>();
/** By the file and the position in it. */
const authors = new Map<string, Map<number, Author>>();
let placeOfThisFile: Place | undefined;
let bundledFiles: Place[] | undefined;

/** The innermost come first. */
export function placesOf(error: unknown, most: number): Place[] {
  const places: Place[] = [];
  for (const place of framesOf(error)) {
    if (!isOfClient(place) && !isInstalled(place.path)) places.push(place);
    if (places.length === most) break;
  }
  return places;
}

/** The lines from the call of this client outwards, up to the function that the client has called. */
export function callers(): Place[] {
  const limit = Error.stackTraceLimit;
  // Unlike an assignment, this does not throw if `Error` is frozen.
  Reflect.set(Error, "stackTraceLimit", CALLERS_MAX);
  const error = new Error();
  Reflect.set(Error, "stackTraceLimit", limit);
  const places: Place[] = [];
  for (const place of framesOf(error)) {
    if (isOfClient(place) && places.length > 0) break;
    if (!isOfClient(place) && !isInstalled(place.path)) places.push(place);
  }
  return places;
}

/** The innermost frames below a function that is running. This is much faster than a stack as text. */
export function callSites(below: (...args: never[]) => unknown, most: number): NodeJS.CallSite[] {
  const holder: { stack?: unknown } = {};
  const [limit, prepare] = [Error.stackTraceLimit, Reflect.get(Error, "prepareStackTrace") as unknown];
  try {
    Error.stackTraceLimit = most;
    Error.prepareStackTrace = asCallSites;
    Error.captureStackTrace(holder, below);
    const { stack } = holder;
    return Array.isArray(stack) ? (stack as NodeJS.CallSite[]) : [];
  } catch {
    // `Error` may be frozen, or the stack may be full.
    return [];
  } finally {
    Reflect.set(Error, "stackTraceLimit", limit);
    Reflect.set(Error, "prepareStackTrace", prepare);
  }
}

export function authorOf(site: NodeJS.CallSite | undefined): Author {
  const file = site?.getFileName();
  if (!site || !file) return "engine";
  if (file.startsWith("node:")) return "node";
  const inFile = authors.get(file) ?? new Map<number, Author>();
  let author = inFile.get(site.getPosition());
  if (!author) {
    author = authorAt(placeOf(site));
    authors.set(file, inFile.set(site.getPosition(), author));
  }
  return author;
}

export function placeOf(site: NodeJS.CallSite): Place {
  return original(pathOf(site.getFileName() ?? ""), site.getLineNumber() ?? 0, site.getColumnNumber() ?? 0);
}

function asCallSites(_: Error, sites: NodeJS.CallSite[]): unknown {
  return sites;
}

function authorAt(place: Place): Author {
  if (isOfClient(place)) return authorInOwnBundle(place) ?? "client";
  // Without a source map, the application's lines in another bundle cannot be told from those of its libraries.
  return isInstalled(place.path) || isBundle(place.path) ? "library" : "application";
}

/** esbuild names each file of a bundle in a comment, unless it minifies. The comments are trusted only if they name this very file. */
function authorInOwnBundle({ path, line }: Place): Author | undefined {
  const own = ownPlace();
  if (path !== own.path) return undefined;
  bundledFiles ??= filesOfBundle(path);
  const fileAt = (wanted: number) => bundledFiles?.filter((it) => it.line < wanted).at(-1)?.path;
  const [file, ownFile] = [fileAt(line), fileAt(own.line)];
  if (!file || !ownFile || !/\/stacks\.[jt]s$/.test(ownFile) || dirname(file) === dirname(ownFile)) return undefined;
  return isInstalled(`/${file}`) ? "library" : "application";
}

/** The path of each file, and the line of the bundle at which it begins. */
function filesOfBundle(bundle: string): Place[] {
  try {
    return readFileSync(bundle, "utf8").split("\n").flatMap((text, n) => (BUNDLED_FILE.test(text) ? [{ path: text.slice("// ".length), line: n + 1 }] : []));
  } catch {
    return [];
  }
}

function isBundle(path: string): boolean {
  try {
    if (!bundles.has(path)) bundles.set(path, BUNDLE.test(readFileSync(path, "utf8")));
  } catch {
    bundles.set(path, false);
  }
  return bundles.get(path) === true;
}

function isOfClient(place: Place): boolean {
  return dirname(place.path) === dirname(ownPlace().path);
}

function ownPlace(): Place {
  return (placeOfThisFile ??= framesOf(new Error()).next().value ?? { path: "", line: 0 });
}

function* framesOf(error: unknown): Generator<Place, undefined> {
  for (const [, file = "", line, column] of String(error instanceof Error && error.stack).matchAll(FRAME)) {
    yield original(pathOf(file), Number(line), Number(column));
  }
}

function original(path: string, line: number, column: number): Place {
  if (!maps.has(path)) maps.set(path, isInstalled(path) ? undefined : readMap(path));
  const found = maps.get(path);
  if (!found) return { path, line };
  const entry = found.map.findEntry(line - 1, column - 1);
  if (!("originalSource" in entry) || !entry.originalSource || entry.generatedLine !== line - 1) return { path, line };
  return { path: resolve(found.folder, pathOf(entry.originalSource)), line: entry.originalLine + 1 };
}

function readMap(path: string): { map: SourceMap; folder: string } | undefined {
  try {
    const address = /^\/\/# sourceMappingURL=(.+)$/m.exec(readFileSync(path, "utf8"))?.[1];
    if (!address) return undefined;
    const inline = /^data:.*?base64,(.*)/.exec(address)?.[1];
    const file = inline ? path : resolve(dirname(path), decodeURI(address));
    const payload = JSON.parse((inline ? Buffer.from(inline, "base64") : readFileSync(file)).toString()) as SourceMapPayload;
    return { map: new SourceMap(payload), folder: resolve(dirname(file), payload.sourceRoot || "") };
  } catch {
    // Without a map, the compiled line is named.
    return undefined;
  }
}

function isInstalled(path: string): boolean {
  return /[/\\]node_modules[/\\]/.test(path);
}

function pathOf(file: string): string {
  return file.startsWith("file:///") ? fileURLToPath(file) : file;
}
