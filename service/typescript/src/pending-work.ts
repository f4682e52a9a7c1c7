/**
 * The work that a step's function has begun and that nobody awaits, as in `forEach(async …)`. It may still emit, so the step waits
 * for it briefly. If it is still pending then, or has thrown, the step fails and commits nothing.
 *
 * Node's hooks tell of each new promise and timer, and the stack tells who has made it. Only the application's own work counts:
 *
 * - a call of an async function, a `then`, a `Promise.all` or the like, whose promise nobody takes;
 * - a timer or an immediate that keeps the process alive.
 *
 * What Node and libraries begin for themselves does not count, since pools and sockets outlive a step. Neither does the loser of a race.
 *
 * Some work is often meant to outlive a step: a call of `node:fs` with a callback, and a callback of a library that has work of its own
 * running. The step waits as long for that, but then it commits.
 */

import { createHook } from "node:async_hooks";
import timers from "node:timers";
import { promiseHooks } from "node:v8";

import type { Warn } from "./errors.js";
import { runningStep } from "./guards.js";
import { authorOf, callSites, placeOf } from "./stacks.js";

// A test may replace the timers later.
const { setImmediate, setTimeout } = timers;

/** A step waits so long for its work. Only its own pauses count, so a busy machine fails no step sooner. */
const WAIT_MAX_MS = 1000;
const PAUSE_MAX_MS = 16;
// Each frame costs time. These reach the application's code, and the `new Promise` that may have called it.
const [PROMISE_FRAMES, TIMER_FRAMES] = [4, 9];
const CHAINING = ["then", "catch", "finally"];
const RACING = ["race", "any"];
const BEGINNING = [...RACING, "all", "allSettled", "try", "fromAsync"];
// The source of a callback that only aborts a signal or settles a promise, and the names of what it calls.
const [CALLED, HARMLESS] = [/[\w$]+(?=\s*(?:\?\.)?\()/g, /^(?:abort|resolve|reject|function|if|\w*Error|DOMException)$/];

/** A promise or a timer that a step has made. */
interface Task {
  readonly site?: NodeJS.CallSite;
  /** The promise whose `then` has made it. */
  readonly parent?: object;
  /** The `new Promise` whose executor has begun it. Whoever takes that promise decides how long to wait. */
  readonly owner?: Task;
  readonly timer?: Timer;
  /** Whether it is an async function of the application that a library has called. */
  readonly isCallback?: boolean;
  /** How many have awaited it, or called its `then`. */
  takers: number;
}

/** A timeout or an immediate. Node has no public way to learn its callback, or whether it was cleared. */
interface Timer {
  hasRef(): boolean;
  _destroyed?: boolean;
  _onTimeout?: unknown;
  _onImmediate?: unknown;
}

const tasks = new WeakMap<object, Task>();
/** The promises that take part in a race, and those that they follow from. */
const raced = new WeakSet<object>();
// The hooks slow every promise of the process down a little, so they are on only while a step runs.
const timerHook = createHook({ init: onResource, trackPromises: false });
const callbackHook = createHook({ after: (id) => runningStep()?.work?.noteCallback(id), trackPromises: false });
let stopPromiseHook: (() => void) | undefined;
let watchedRuns = 0;
let isInHook = false;

/** That of one run of a step's function. */
export class PendingWork {
  /** Whether the run has left work behind that it need not wait for. */
  hasLoser = false;
  private isWatching = false;
  private hasReturned = false;
  private needsTurn = false;
  private readonly pending = new Set<Task>();
  private readonly errors = new Map<Task, unknown>();
  /** The promises that libraries have constructed when the application called them. */
  private readonly handedOut: Task[] = [];
  /** The async functions that libraries have called when the application called them, as `pMap` does. Their promises may be handed out. */
  private readonly perhapsHandedOut: Task[] = [];
  /** The application's requests to `node:fs` that have not called back, by their async ids. */
  private readonly requests = new Map<number, Task>();
  private isOwnPromiseNext = false;
  private latestRead?: object;
  private latestConstructed?: Task;
  /** The latest promise, if `Promise.withResolvers` has made it. A timer that is set next is taken to settle it. */
  private latestDeferred?: Task;
  private latestAwait?: { promise: object; taken?: Task };

  constructor(private readonly service: string, private readonly warn: Warn) {}

  /** If the step's function `isAsync`, the first promise is its own, which the step awaits. */
  watch(isAsync: boolean): void {
    [this.isWatching, this.isOwnPromiseNext] = [true, isAsync];
    if (watchedRuns++ > 0) return;
    stopPromiseHook = promiseHooks.onInit(onPromise) as () => void;
    timerHook.enable();
  }

  /** To be awaited when the function has returned. `readsSettled` waits for the step's open reads, which the work may begin. */
  async finished(readsSettled: () => Promise<void>): Promise<void> {
    this.hasReturned = true;
    await readsSettled();
    if (this.needsTurn || this.pending.size > 0 || this.errors.size > 0 || this.perhapsHandedOut.some(isUnawaited)) {
      await new Promise((resolve) => setImmediate(resolve));
      await this.waitBriefly(readsSettled);
    }
    this.hasLoser ||= [...this.pending].some(({ timer }) => !timer?._destroyed);
  }

  end(): void {
    if (this.isWatching && --watchedRuns === 0) {
      stopPromiseHook?.();
      timerHook.disable();
      callbackHook.disable();
    }
    this.isWatching = false;
    this.pending.clear();
    this.requests.clear();
  }

  noteRead(promise: object): void {
    this.latestRead = promise;
  }

  notePromise(promise: Promise<unknown>, parent: object | undefined): void {
    if (!this.isWatching) return;
    // A stack costs more than all else here, and the usual step needs none: it is an async function that awaits its reads.
    if (this.isOwnPromiseNext) return void (this.isOwnPromiseNext = false);
    if (parent && parent === this.latestRead && !this.latestConstructed) return this.follow(promise, { parent, takers: 0 });
    const sites = callSites(onPromise, PROMISE_FRAMES);
    const depth = sites.findIndex((site) => authorOf(site) !== "engine");
    // The built-in function that the code has called, if any.
    const called = depth > 0 ? (sites[depth - 1]?.getFunctionName() ?? "") : undefined;
    const isOwn = authorOf(sites[depth]) === "application";
    this.latestDeferred = undefined;
    if (called === undefined && parent) {
      this.noteAwait(promise, parent);
    } else if (called === "Promise") {
      tasks.set(promise, (this.latestConstructed = { takers: 0 }));
      if (authorOf(sites[depth]) === "library" && authorOf(sites[depth + 1]) === "application") this.handedOut.push(this.latestConstructed);
    } else if (called === "withResolvers") {
      tasks.set(promise, (this.latestDeferred = { takers: 0 }));
    } else if (called === undefined) {
      this.noteCall(promise, sites);
    } else if (parent && RACING.includes(called)) {
      this.hasLoser = true;
      for (let racer: object | undefined = parent; racer; racer = tasks.get(racer)?.parent) raced.add(racer);
    } else if (isOwn && (parent ? CHAINING : BEGINNING).includes(called)) {
      this.follow(promise, { site: sites[depth], parent, owner: this.ownerOf(sites), takers: 0 });
    }
  }

  noteTick(): void {
    this.needsTurn = true;
  }

  /** A function such as `readFile` makes each further request in the callback of the one before. */
  noteRequest(id: number, trigger: number): void {
    if (!this.isWatching) return;
    const sites = callSites(onResource, TIMER_FRAMES);
    const caller = sites.find((site) => authorOf(site) !== "node");
    const task = authorOf(caller) === "application" ? { owner: this.ownerOf(sites), takers: 0 } : this.requests.get(trigger);
    if (!task) return;
    this.requests.set(id, task);
    this.needsTurn = true;
    callbackHook.enable();
  }

  noteCallback(id: number): void {
    this.requests.delete(id);
  }

  noteTimer(timer: Timer): void {
    if (!this.isWatching) return;
    const sites = callSites(onResource, TIMER_FRAMES);
    const depth = sites.findIndex((site) => authorOf(site) !== "node");
    if (authorOf(sites[depth]) !== "application" || sites[depth - 1]?.getFileName() !== "node:timers") return;
    const member = "_onImmediate" in timer ? "_onImmediate" : "_onTimeout";
    const callback = timer[member];
    if (typeof callback !== "function" || cannotEmit(callback)) return;
    const task = { site: sites[depth], owner: this.ownerOf(sites) ?? this.latestDeferred, timer, takers: 0 };
    this.pending.add(task);
    timer[member] = (...args: unknown[]) => {
      try {
        Reflect.apply(callback, timer, args);
      } catch (error) {
        if (this.isWatching) this.errors.set(task, error);
        // Unless the step fails at once, the error stays uncaught: the function may wait for this very callback.
        if (!this.isWatching || !this.hasReturned) throw error;
      }
    };
  }

  private async waitBriefly(readsSettled: () => Promise<void>): Promise<void> {
    for (let waitedMs = 0; ; ) {
      await readsSettled();
      for (const [task, error] of this.errors) if (task.takers === 0) throw error;
      // A library awaits its callbacks. But nobody awaits the library, as in `forEach((item) => limit(async …))`.
      const isLibraryUnawaited = this.handedOut.some(({ takers }) => takers === 0);
      const task = [...this.pending].find((it) => isUnawaited(it) || (it.isCallback && isLibraryUnawaited));
      if (task && waitedMs >= WAIT_MAX_MS) throw this.stillPending(task);
      if (!task && (waitedMs >= WAIT_MAX_MS || !this.hasDoubtfulWork())) return;
      const pauseMs = Math.min(waitedMs + 1, PAUSE_MAX_MS);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
      waitedMs += pauseMs;
    }
  }

  /** Whether work is pending that may emit, but may as well be meant to outlive the step. */
  private hasDoubtfulWork(): boolean {
    if (this.perhapsHandedOut.some(isUnawaited) && [...this.pending].some(({ isCallback }) => isCallback)) return true;
    return [...this.requests.values()].some(isUnawaited);
  }

  /** The call of an async function, which is the application's own, or a library's that the application has called. */
  private noteCall(promise: Promise<unknown>, sites: NodeJS.CallSite[]): void {
    const site = authorOf(sites[0]) === "library" ? sites[1] : sites[0];
    if (authorOf(site) === "library" && authorOf(sites[2]) === "application" && !sites[2]?.isAsync()) {
      const task = { takers: 0 };
      tasks.set(promise, task);
      this.perhapsHandedOut.push(task);
    }
    if (authorOf(site) !== "application") return;
    const isCallback = sites.slice(1).some((caller) => !caller.isAsync() && authorOf(caller) === "library");
    this.follow(promise, { site, owner: this.ownerOf(sites), isCallback, takers: 0 });
  }

  /** To await what is no promise, V8 first wraps it in one, whose parent is the promise of the awaiting function. That takes nothing. */
  private noteAwait(promise: object, parent: object): void {
    if (this.latestAwait?.promise === parent && this.latestAwait.taken) this.latestAwait.taken.takers--;
    this.latestAwait = { promise, taken: tasks.get(parent) };
  }

  private ownerOf(sites: NodeJS.CallSite[]): Task | undefined {
    const isInExecutor = sites.some((site) => site.isConstructor() && site.getFunctionName() === "Promise");
    return isInExecutor ? this.latestConstructed : undefined;
  }

  private follow(promise: Promise<unknown>, task: Task): void {
    tasks.set(promise, task);
    this.pending.add(task);
    const settled = () => this.pending.delete(task);
    void promise.then(settled, (error: unknown) => {
      settled();
      this.failed(task, error);
    });
  }

  /** Node does not report the error, since it was caught here. */
  private failed(task: Task, error: unknown): void {
    if (this.isWatching) this.errors.set(task, error);
    // If an executor has failed, the step may wait for its promise until its time is up.
    if (task.takers === 0 && (!this.isWatching || task.owner)) this.warn(`work of ${this.service} that nobody awaits has failed`, error);
  }

  private stillPending({ site, timer }: Task): Error {
    // The `then` of a read has no site, but its callback may have one.
    const known = site ?? [...this.pending].find((it) => it.site)?.site;
    const place = known && placeOf(known);
    const where = place ? `at ${place.path}:${place.line}` : "in the `then` of a read";
    const what = `a step of ${this.service} commits nothing, since work ${where} may still emit`;
    const why = `nobody awaits it, and it is pending ${WAIT_MAX_MS} ms after the step's function has returned`;
    const remedy = timer ? "clear the timer, use `step.schedule` for a later event" : "await it, as in `for … of` or `Promise.all`";
    return new Error(`${what}: ${why}; ${remedy}, or begin it by \`step.background\` if it emits nothing`);
  }
}

function onPromise(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
  if (isInHook) return;
  // Another step may be the one that takes it.
  const taken = parent && tasks.get(parent);
  if (taken) taken.takers++;
  isInHook = true;
  try {
    runningStep()?.work?.notePromise(promise, parent);
  } finally {
    isInHook = false;
  }
}

function onResource(id: number, type: string, trigger: number, resource: object): void {
  const step = runningStep();
  if (type === "TickObject" || type === "Microtask") step?.work?.noteTick();
  if (type === "FSREQCALLBACK") step?.work?.noteRequest(id, trigger);
  if (type !== "Timeout" && type !== "Immediate") return;
  step?.work?.noteTimer(resource as Timer);
  step?.replay?.noteOwnWork();
}

function isUnawaited({ takers, owner, timer, parent }: Task): boolean {
  if (takers > 0 || (owner && owner.takers > 0)) return false;
  if (timer) return timer._destroyed === false && timer.hasRef();
  for (let before = parent; before; before = tasks.get(before)?.parent) if (raced.has(before)) return false;
  return true;
}

/** Programs often leave such a timer running, as in `setTimeout(() => controller.abort(), 5000)`. */
function cannotEmit(callback: { name: string; toString(): string }): boolean {
  const source = callback.toString();
  if (source.endsWith("{ [native code] }")) return callback.name === "" || callback.name === "bound abort";
  return (source.match(CALLED) ?? []).every((name) => HARMLESS.test(name));
}
