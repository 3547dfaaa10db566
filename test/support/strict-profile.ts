/**
 * The strict profile: code that is bundled in front of every test Worker, and imitates the limits of Cloudflare's hosted
 * platform that a local workerd does not enforce.
 *
 * - `Date.now()` and `performance.now()` move only with I/O.
 * - An object is reset when it uses more than the CPU limit between two incoming requests, messages or alarms. CPU time is
 *   counted from SQLite's instructions, page I/O and storage calls, so it does not depend on the machine's load.
 * - All objects are reset when the isolate's WebAssembly memories and large buffers exceed the memory limit. This
 *   needs `gc()`, which miniflare cannot expose, so memory is counted only on a bare workerd.
 * - On request, objects are reset after random I/O, and stubs throw `retryable` and `overloaded` errors.
 *
 * Tests control it through `STRICT_PATH`; see `strictProfile` in `workerd-kit.ts`.
 */
import {
  STRICT_DEFAULTS,
  STRICT_PATH,
  type StrictReport,
  type StrictSettings,
} from './strict-contract.ts';

const INSTRUCTION_MS = 0.00005;
const PAGE_MS = 0.01;
const STORAGE_CALL_MS = 0.1;
/** Smaller buffers and the JavaScript heap are not counted. */
const BUFFER_BYTES_MIN = 32 * 1024;
const STMTSTATUS_VM_STEP = 4;

const RESET_MESSAGES = {
  cpu: 'Durable Object exceeded its CPU time limit and was reset.',
  memory: "Durable Object's isolate exceeded its memory limit and was reset.",
  deployment: 'Durable Object reset because its code was updated.',
} as const;

// biome-ignore lint/suspicious/noExplicitAny: the profile patches functions of any signature
type Loose = any;

/** One life of a Durable Object. */
interface Life {
  readonly ctx: { abort(reason: string): void };
  /** CPU time since the last incoming event. */
  cpuMs: number;
  /** The value of `memoryResets` when it started. */
  readonly generation: number;
}

const global = globalThis as Loose;
const realNow = Date.now;
const settings: { -readonly [K in keyof StrictSettings]: StrictSettings[K] } = {
  ...STRICT_DEFAULTS,
};
const resets = { cpu: 0, memory: 0, deployment: 0 };
const totals = { cpuMs: 0, longestCpuMs: 0, retryable: 0, overloaded: 0 };
let now = realNow();
let random = settings.seed;
let memoryResets = 0;
/** The object whose code is running; null in the Worker. */
let current: Life | null = null;

/** A linear congruential generator, seeded by the test. */
function happens(rate: number): boolean {
  if (rate === 0) return false;
  random = (Math.imul(random, 1_664_525) + 1_013_904_223) >>> 0;
  return random / 2 ** 32 < rate;
}

/** Never returns. The writes of the current turn are lost, and nothing that it sent leaves the object. */
function reset(life: Life, cause: keyof typeof resets): void {
  resets[cause]++;
  current = null;
  life.ctx.abort(RESET_MESSAGES[cause]);
}

/** Replaces a method. `wrapper` gets the original, bound to its receiver. */
function patch(
  target: Loose,
  name: string,
  wrapper: (original: Loose, ...args: Loose[]) => unknown,
): void {
  const original = target[name];
  if (typeof original !== 'function') return;
  Object.defineProperty(target, name, {
    configurable: true,
    writable: true,
    value(this: unknown, ...args: unknown[]) {
      return wrapper(original.bind(this), ...args);
    },
  });
}

// I/O and the clock.

function advanceDate(): void {
  if (!settings.stopsDate) now = realNow();
}

/** Code continues after I/O. `timePassed` is false where the platform may not have waited for anything. */
function resume(life: Life | null, timePassed = true): void {
  current = life;
  if (timePassed) advanceDate();
  if (life === null) return;
  checkMemory();
  if (life.generation < memoryResets) reset(life, 'memory');
  if (happens(settings.resetRate)) reset(life, 'deployment');
}

/** A request, WebSocket message or alarm arrives, which renews the CPU time. */
function receive(life: Life | null): void {
  if (life !== null) life.cpuMs = 0;
  resume(life);
}

function afterIo<T>(promise: Promise<T>, timePassed = true): Promise<T> {
  const life = current;
  return promise.finally(() => resume(life, timePassed));
}

Date.now = () => now;
patch(performance, 'now', () => now);
for (const name of ['setTimeout', 'setInterval']) {
  const original = global[name].bind(global);
  global[name] = (callback: Loose, ms: number, ...args: unknown[]) => {
    const life = current;
    return original(() => {
      resume(life);
      callback(...args);
    }, ms);
  };
}
const realFetch = fetch.bind(global);
global.fetch = (input: Loose, init: Loose) => afterIo(realFetch(input, init));
for (const body of [Request.prototype, Response.prototype]) {
  for (const name of ['text', 'json', 'arrayBuffer', 'bytes'])
    patch(body, name, (read) => afterIo(read(), false));
}
patch(ReadableStreamDefaultReader.prototype, 'read', (read) => afterIo(read(), false));
patch(WebSocket.prototype, 'addEventListener', (add, type, listener, options) => {
  const life = current;
  const strict = (event: unknown): void => {
    if (type === 'message') receive(life);
    else resume(life);
    listener(event);
  };
  return add(type, strict, options);
});

// CPU time.

function spend(ms: number): void {
  const life = current;
  if (life === null) return;
  life.cpuMs += ms;
  totals.cpuMs += ms;
  totals.longestCpuMs = Math.max(totals.longestCpuMs, life.cpuMs);
  if (life.cpuMs > settings.cpuMs) reset(life, 'cpu');
}

/** The trampolines' imports, with page I/O counted. */
function countPages(host: Loose): object {
  const counted = { ...host };
  for (const name of ['read', 'write', 'tempRead', 'tempWrite']) {
    const original = host[name];
    counted[name] = (...args: unknown[]) => {
      spend(PAGE_MS);
      return original(...args);
    };
  }
  return counted;
}

/** SQLite's exports, with the instructions counted by SQLite itself. */
function countInstructions(exports: Loose, memory: WebAssembly.Memory): object {
  const { sqlite3_step: step, sqlite3_stmt_status: status } = exports;
  return {
    ...exports,
    sqlite3_step(statement: number): number {
      const before = status(statement, STMTSTATUS_VM_STEP, 0);
      const result = step(statement);
      measure(memory, memory.buffer.byteLength);
      spend(((status(statement, STMTSTATUS_VM_STEP, 0) - before) >>> 0) * INSTRUCTION_MS);
      return result;
    },
  };
}

global.WebAssembly.Instance = new Proxy(WebAssembly.Instance, {
  construct(Instance, [module, imports]) {
    const given = imports?.host?.read ? { ...imports, host: countPages(imports.host) } : imports;
    const instance = new Instance(module, given);
    const { exports } = instance;
    // Only the default engine. sql.js counts no instructions.
    if (!exports['sqlite3_step'] || !exports['sqlite3_stmt_status']) return instance;
    return { exports: countInstructions(exports, imports.env.memory) };
  },
});

// Memory.

interface Allocation {
  readonly owner: WeakRef<object>;
  bytes: number;
}

const allocations = new Set<Allocation>();
const allocationOf = new WeakMap<object, Allocation>();
/** Includes garbage until `collect` runs. */
let memoryBytes = 0;

function measure(owner: object, bytes: number): void {
  if (global.gc === undefined) return;
  let allocation = allocationOf.get(owner);
  if (allocation === undefined) {
    allocation = { owner: new WeakRef(owner), bytes: 0 };
    allocationOf.set(owner, allocation);
    allocations.add(allocation);
  }
  memoryBytes += bytes - allocation.bytes;
  allocation.bytes = bytes;
}

/** Must run first in its turn: an object stays alive until the end of a turn that used a weak reference to it. */
function collect(): void {
  global.gc?.();
  for (const allocation of allocations) {
    if (allocation.owner.deref() !== undefined) continue;
    allocations.delete(allocation);
    memoryBytes -= allocation.bytes;
  }
}

/** The turns in a row that began above the limit. Garbage of the current turn cannot be collected yet. */
let turnsAbove = 0;

function checkMemory(): void {
  if (memoryBytes > settings.memoryBytes) collect();
  turnsAbove = memoryBytes > settings.memoryBytes ? turnsAbove + 1 : 0;
  if (turnsAbove < 8) return;
  // The platform replaces the isolate. Here each object is reset when it next runs, and counting restarts.
  memoryResets++;
  for (const allocation of allocations) allocation.bytes = 0;
  memoryBytes = 0;
}

global.WebAssembly.Memory = new Proxy(WebAssembly.Memory, {
  construct(Memory, [descriptor]) {
    const memory = new Memory(descriptor);
    measure(memory, memory.buffer.byteLength);
    return memory;
  },
});
for (const name of ['Uint8Array', 'ArrayBuffer']) {
  const original = global[name];
  global[name] = new Proxy(original, {
    construct(_, args, target) {
      const made: Loose = Reflect.construct(
        original,
        args,
        target === global[name] ? original : target,
      );
      if (typeof args[0] === 'number' && args[0] >= BUFFER_BYTES_MIN)
        measure(made.buffer ?? made, args[0]);
      return made;
    },
  });
  // Libraries compare an array's constructor with the global. Methods such as `subarray` still bypass the proxy.
  original.prototype.constructor = global[name];
  Object.defineProperty(original, Symbol.species, { value: original });
}

// Bindings.

function platformError(message: string, flag: 'retryable' | 'overloaded'): Error {
  totals[flag]++;
  return Object.assign(new Error(message), { [flag]: true });
}

/** A stub that fails like the platform's, and stays broken after its first exception. */
function strictStub(stub: Loose): object {
  let broken: unknown = null;
  async function call(input: unknown, init: unknown): Promise<Response> {
    if (happens(settings.overloadedRate))
      throw platformError('Durable Object is overloaded. Too many requests queued.', 'overloaded');
    const response: Response = await stub.fetch(input, init).catch((error: Error) => {
      const isDeployment = error.message.includes(RESET_MESSAGES.deployment);
      throw isDeployment ? platformError(RESET_MESSAGES.deployment, 'retryable') : error;
    });
    if (response.status === 101 || !happens(settings.retryableRate)) return response;
    // The object has handled the request.
    await response.body?.cancel();
    throw platformError('Network connection lost.', 'retryable');
  }
  function fetch(input: unknown, init: unknown): Promise<Response> {
    if (broken !== null) return Promise.reject(broken);
    return afterIo(call(input, init)).catch((error: unknown) => {
      broken = error;
      throw error;
    });
  }
  return new Proxy(stub, { get: (_, name) => (name === 'fetch' ? fetch : stub[name]) });
}

const patched = new WeakSet<object>();

function patchBindings(env: Loose): void {
  for (const binding of Object.values<Loose>(env)) {
    if (typeof binding !== 'object' || !('idFromName' in binding) || patched.has(binding)) continue;
    patched.add(binding);
    for (const name of ['get', 'getByName'])
      patch(binding, name, (get, ...args) => strictStub(get(...args)));
  }
}

const lifeOf = new WeakMap<object, Life>();

/** Runs a Durable Object class under the profile. */
export function strictObject(Base: Loose): unknown {
  class Strict extends Base {
    constructor(ctx: Loose, env: Loose) {
      const life: Life = { ctx, cpuMs: 0, generation: memoryResets };
      current = life;
      advanceDate();
      patchBindings(env);
      patch(ctx.storage.sql, 'exec', (exec, ...args) => {
        current = life;
        spend(STORAGE_CALL_MS);
        return exec(...args);
      });
      patch(ctx.storage, 'sync', (sync) => afterIo(sync(), false));
      super(ctx, env);
      lifeOf.set(this, life);
    }
  }
  for (const name of ['fetch', 'alarm', 'webSocketMessage']) {
    const handler = Base.prototype[name];
    if (handler === undefined) continue;
    // `QuorliteNode` leaves the alarm to a subclass that overrides its handler, so the profile must not add an override.
    let owner = Strict.prototype;
    while (name === 'alarm' && !Object.hasOwn(owner, name)) owner = Object.getPrototypeOf(owner);
    owner[name] = function (this: object, ...args: unknown[]) {
      (name === 'alarm' && !settings.alarmsRenew ? resume : receive)(lifeOf.get(this)!);
      return handler.apply(this, args);
    };
  }
  return Strict;
}

/** Runs a Worker's handler under the profile, and serves `STRICT_PATH`. */
export function strictWorker(worker: Loose): object {
  return {
    ...worker,
    fetch(request: Request, env: object, context: unknown): unknown {
      receive(null);
      if (new URL(request.url).pathname === STRICT_PATH) return control(request);
      patchBindings(env);
      return worker.fetch(request, env, context);
    },
  };
}

/** Changes the settings in the query string, and reports. */
function control({ url }: Request): Response {
  for (const [name, value] of new URL(url).searchParams) {
    configure({ [name]: Number(value) });
  }
  collect();
  const report: StrictReport = { ...totals, resets, memoryBytes };
  return Response.json(report);
}

export function configure(changes: Partial<StrictSettings>): void {
  Object.assign(settings, changes);
  random = changes.seed ?? random;
}
