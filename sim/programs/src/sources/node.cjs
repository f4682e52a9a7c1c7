// Tells which line of the application asks for each statement, command, request and use of a file.
// Node loads this file only in a further run, from which nothing but stacks is taken. observe/story/announced.rs reads its lines.
//
// The stack is read where the application enters a driver. A pool serves one caller in another's turn, so there the stack
// travels with the callback, and the frames below that are ignored.
"use strict";

const fs = require("fs");
const Module = require("module");
const { resolve } = require("path");
const { fileURLToPath } = require("url");
const { openSync, writeSync, closeSync, readFileSync } = fs;

/** @typedef {{ file: string, line: number, function: string, words: string[] }} Frame */
/** @typedef {(self: any, args: any[], proceed: () => any) => any} Advice */

const CHANNEL = "/run/sdk.jsonl";
const CALL_SITES_MAX = 80;
const FRAMES_MAX = 8;
const WORDS_MAX = 200;

/** The stack of the caller for whom `onBehalfOf` runs. @type {Frame[]} */
let carried = [];
/** The hook's own calls, and those that a synchronous call makes, are not told. */
let isSilent = false;
let lastId = 0;

// Stacks

/** @template T @param {Frame[]} frames @param {() => T} work */
function onBehalfOf(frames, work) {
  const outer = carried;
  carried = frames;
  try {
    return work();
  } finally {
    carried = outer;
  }
}

/** @template T @param {() => T} work */
function silently(work) {
  const wasSilent = isSilent;
  isSilent = true;
  try {
    return work();
  } finally {
    isSilent = wasSilent;
  }
}

/** A failure of the hook must not reach the application. @template T @param {() => T} work */
function attempt(work) {
  try {
    return silently(work);
  } catch {
    return undefined;
  }
}

/** @returns {any[]} */
function callSites() {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Error.prepareStackTrace = (_, sites) => sites;
  Error.stackTraceLimit = CALL_SITES_MAX;
  const sites = /** @type {any} */ (new Error().stack);
  Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  return sites;
}

/**
 * The frames outside of Node and of packages, the innermost first.
 * With `isDirect` there are none if the application only awaits the caller, since that may work through a queue.
 * @returns {Frame[]}
 */
function stack(isDirect = false) {
  const read = () => {
    const frames = [];
    for (const site of callSites()) {
      const file = pathOf(site.getFileName() ?? "");
      if (file === __filename && site.getFunctionName() === onBehalfOf.name) return [...frames, ...carried];
      if (file === __filename || !file.startsWith("/") || file.includes("/node_modules/")) continue;
      if (isDirect && frames.length === 0 && site.isAsync()) break;
      const frame = original(site, file);
      if (!frame.file.includes("/node_modules/")) frames.push(frame);
    }
    return frames;
  };
  return attempt(read)?.slice(0, FRAMES_MAX) ?? [];
}

/** @param {string} name */
function pathOf(name) {
  return name.startsWith("file:") ? fileURLToPath(name) : name;
}

/** @type {Map<string, string | undefined>} */
const texts = new Map();

/** @param {string} file */
function textOf(file) {
  if (!texts.has(file)) texts.set(file, attempt(() => readFileSync(file, "utf8")));
  return texts.get(file);
}

/** Follows a source map. The line is 0 if it is not known. @param {any} site @param {string} file @returns {Frame} */
function original(site, file) {
  const frame = { file, line: site.getLineNumber() ?? 0, function: site.getFunctionName() ?? "", words: [] };
  const map = Module.findSourceMap(site.getFileName());
  if (!map) {
    const wasCompiled = /\.[cm]?tsx?$/.test(file) && /** @type {any} */ (process.features).typescript !== "strip";
    return wasCompiled ? { ...frame, line: 0 } : frame;
  }
  const entry = /** @type {any} */ (map.findEntry(frame.line - 1, site.getColumnNumber() - 1));
  if (!entry.originalSource || entry.generatedLine !== frame.line - 1) return { ...frame, line: 0 };
  const mapped = { ...frame, file: pathOf(entry.originalSource), line: entry.originalLine + 1 };
  // A loader has compiled the file just now.
  if (mapped.file === file) return mapped;
  const { sources, sourcesContent } = map.payload;
  const content = sourcesContent?.[sources.indexOf(entry.originalSource)];
  const current = textOf(mapped.file);
  if (content && current) return content === current ? mapped : { ...mapped, line: 0 };
  const line = content ? content.split("\n")[entry.originalLine] : textOf(file)?.split("\n")[frame.line - 1];
  // TypeScript adds these words by itself.
  const words = wordsOf(line ?? "").filter((word) => !/^(\d.*|_.*|.*_\d+|yield|void|null|default|exports)$/.test(word));
  return words.length > 0 ? { ...mapped, words } : { ...mapped, line: 0 };
}

// What is told

/** @param {string} text */
function wordsOf(text) {
  return text.match(/[\p{L}\p{N}_]+/gu)?.slice(0, WORDS_MAX) ?? [];
}

/** @param {number} id @param {object | string} subject @param {Frame[]} frames */
function tell(id, subject, frames) {
  attempt(() => {
    const channel = openSync(CHANNEL, fs.constants.O_WRONLY | fs.constants.O_APPEND);
    writeSync(channel, JSON.stringify({ dacapo_stack: id, process: process.pid, subject, frames }) + "\n");
    closeSync(channel);
  });
}

/** Returns the function that tells its end. @param {object | string} subject @param {Frame[]} frames */
function announce(subject, frames) {
  const id = ++lastId;
  tell(id, subject, frames);
  return () => tell(id, "end", []);
}

/** @param {string} text */
function announceMessage(text, isDirect = false) {
  announce({ message: wordsOf(text) }, stack(isDirect));
}

/** Values, placeholders and comments are left out. @param {unknown} sql */
function announceStatement(sql) {
  if (typeof sql === "string") announceMessage(sql.replace(/'[^']*'|--.*|\/\*[^]*?\*\/|[$:]\w+|\b\d+/g, " "));
}

// Wrappers

/** @param {any} owner @param {string} names @param {Advice} advice */
function around(owner, names, advice) {
  for (const name of names.split(" ")) {
    const method = owner && Object.hasOwn(owner, name) ? owner[name] : undefined;
    if (typeof method !== "function") continue;
    /** @this {any} @param {any[]} args */
    const wrapper = function (...args) {
      return isSilent ? method.apply(this, args) : advice(this, args, () => method.apply(this, args));
    };
    for (const key of Reflect.ownKeys(method)) {
      Reflect.defineProperty(wrapper, key, Object.getOwnPropertyDescriptor(method, key) ?? {});
    }
    Reflect.set(owner, name, wrapper);
  }
}

/** @param {any} owner @param {string} names @param {(self: any, ...args: any[]) => unknown} observe */
function before(owner, names, observe) {
  around(owner, names, (self, args, proceed) => {
    attempt(() => observe(self, ...args));
    return proceed();
  });
}

/** For a call that gives a connection to its callback. @type {Advice} */
function carryingStack(_, args, proceed) {
  const [callback, frames] = [args[0], stack()];
  if (typeof callback === "function") {
    args[0] = (/** @type {any[]} */ ...results) => onBehalfOf(frames, () => callback(...results));
  }
  return proceed();
}

/** For a call that uses files before it returns. @type {Advice} */
function blocking(_, __, proceed) {
  const end = announce("blocking", stack());
  try {
    return silently(proceed);
  } finally {
    end();
  }
}

// Files and HTTP

/** The paths of open files. @type {Map<number, string>} */
const paths = new Map();

/** For a call that another thread carries out. @param {boolean | "opens"} writes @returns {Advice} */
function usingFile(writes) {
  return (self, args, proceed) => {
    const target = self?.fd ?? args[0]?.fd ?? args[0];
    const path = typeof target === "number" ? paths.get(target) : attempt(() => resolve(pathOf(String(target))));
    if (!path || path.includes("/node_modules/")) return proceed();
    const isOpen = writes === "opens";
    const mayCreate = typeof args[1] === "number" || (typeof args[1] === "string" && /[wa]/.test(args[1]));
    // Node's own steps of a call that is told already come through here too.
    const caller = attempt(callSites)?.find((site) => site.getFileName() !== __filename);
    const isInner = caller?.getFileName() === "node:fs";
    const end = isInner ? () => {} : announce({ file: { path, writes: isOpen ? mayCreate : writes } }, stack(true));
    const note = (/** @type {any} */ result) => {
      if (isOpen && result) attempt(() => noteOpenFile(result, path));
      return result;
    };
    const callback = args.at(-1);
    if (typeof callback !== "function") return proceed().then(note).finally(end);
    args[args.length - 1] = (/** @type {any[]} */ ...results) => {
      end();
      note(results[1]);
      callback(...results);
    };
    return proceed();
  };
}

const READS = "readFile read readv";
const WRITES = "writeFile appendFile write writev truncate ftruncate rename link unlink rm rmdir mkdir fsync fdatasync sync datasync";
let areHandlesPatched = false;

/** @param {any} file A descriptor or a `FileHandle`. @param {string} path */
function noteOpenFile(file, path) {
  paths.set(file.fd ?? file, path);
  if (typeof file === "number" || areHandlesPatched) return;
  areHandlesPatched = true;
  patchFileCalls(Object.getPrototypeOf(file));
}

/** @param {object} owner */
function patchFileCalls(owner) {
  around(owner, READS, usingFile(false));
  around(owner, WRITES, usingFile(true));
  around(owner, "open", usingFile("opens"));
}

function patchNode() {
  [fs, fs.promises].forEach(patchFileCalls);
  around(fs, `${READS} ${WRITES} open copyFile`.replace(/\w+/g, "$&Sync"), (self, args, proceed) => {
    const isOfPackage = typeof args[0] === "string" && args[0].includes("/node_modules/");
    return isOfPackage ? silently(proceed) : blocking(self, args, proceed);
  });
  before(globalThis, "fetch", (_, input, options) => {
    const method = options?.method ?? input.method ?? "GET";
    announceMessage(`${method} ${new URL(input.url ?? input).pathname}`);
  });
  for (const client of [require("http"), require("https")]) {
    around(client, "request get", (_, __, proceed) => {
      const request = proceed();
      attempt(() => announceMessage(`${request.method} ${request.path.split("?")[0]}`));
      return request;
    });
  }
  Module.syncBuiltinESMExports();
}

// Drivers

/** Where each query or transaction of knex was made. It is sent later, without the application on the stack. @type {WeakMap<object, Frame[]>} */
const made = new WeakMap();

/** @param {object} query */
function noteMaking(query) {
  const frames = stack(made.has(query));
  if (frames.length > 0) made.set(query, frames);
  return query;
}

/** A command of ioredis passes again when it leaves a pipeline or a queue. */
const commands = new WeakSet();

/** @param {unknown} _ @param {any} command */
function announceOnce(_, command) {
  if (!commands.has(command)) announceMessage(`${command.name} ${command.name === "eval" ? "" : (command.args[0] ?? "")}`);
  commands.add(command);
}

let areStatementsPatched = false;

/** The class of statements is native, and only an instance leads to it. @param {object} database */
function patchSqlite(database) {
  around(database, "exec pragma", blocking);
  around(database, "prepare", (self, args, proceed) => {
    const statement = blocking(self, args, proceed);
    if (!areStatementsPatched) around(Object.getPrototypeOf(statement), "run get all", blocking);
    areStatementsPatched = true;
    return statement;
  });
}

/** The files of packages, each with what is done to the prototype of its class. @type {[RegExp, (prototype: any) => void][]} */
const DRIVERS = [
  [/^pg\/lib\/client\.js$/, (client) => before(client, "query", (_, query) => announceStatement(query.text ?? query))],
  [/^pg-pool\/index\.js$/, (pool) => around(pool, "connect", carryingStack)],
  [/^mysql2\/lib\/(base\/)?connection\.js$/, (it) => before(it, "query execute", (_, query) => announceStatement(query.sql ?? query))],
  [/^mysql2\/lib\/(base\/)?pool\.js$/, (pool) => around(pool, "getConnection", carryingStack)],
  [/^ioredis\/built\/(redis|redis\/index|pipeline)\.js$/i, (sender) => before(sender, "sendCommand", announceOnce)],
  [
    /^@redis\/client\/dist\/lib\/client\/commands-queue\.js$/,
    (queue) => before(queue, "addCommand", (_, [name, key = ""]) => announceMessage(`${name} ${name === "EVAL" ? "" : key}`, true)),
  ],
  [/^(better-sqlite3\/lib\/database|libsql\/index)\.js$/, patchSqlite],
  [
    /^knex\/lib\/query\/querybuilder\.js$/,
    (builder) => before(builder, "table from select first pluck count insert update increment decrement del delete", noteMaking),
  ],
  [
    /^knex\/lib\/(client|dialects\/\w+\/index)\.js$/,
    (client) => around(client, "transaction", (_, __, proceed) => noteMaking(proceed())),
  ],
  [/^knex\/lib\/raw\.js$/, (raw) => before(raw, "set", noteMaking)],
  [
    /^knex\/lib\/execution\/runner\.js$/,
    (runner) => around(runner, "query", (self, _, proceed) => onBehalfOf(made.get(self.builder) ?? stack(), proceed)),
  ],
  [
    /^knex\/lib\/execution\/transaction\.js$/,
    (transaction) => {
      before(transaction, "commit rollback", noteMaking);
      around(transaction, "query", (self, _, proceed) => onBehalfOf(made.get(self) ?? [], proceed));
    },
  ],
];

function patchDrivers() {
  around(Module.prototype, "load", (loaded, [path], proceed) => {
    proceed();
    const name = path.split("/node_modules/").at(-1);
    const patch = DRIVERS.find(([pattern]) => pattern.test(name))?.[1];
    if (patch) attempt(() => patch((loaded.exports.default ?? loaded.exports).prototype));
  });
}

if (parseInt(process.versions.node) >= 18 && require("worker_threads").isMainThread) {
  process.setSourceMapsEnabled(true);
  patchNode();
  patchDrivers();
}
