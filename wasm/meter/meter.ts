/**
 * The host's side of an instance's fuel counter (decision 0052). The counter is finite only while SQLite compiles or
 * steps a statement, because those calls handle a trap.
 */
import type { FuelExports } from './instrument.ts';

/** Days of work, and small enough for exact arithmetic. */
const FUEL_MAX = 2 ** 52;

/** For a module that is not instrumented, such as sql.js. */
const NO_COUNTER: FuelExports = { getFuel: () => Infinity, setFuel() {}, useFuel() {} };

export function isInstrumented(module: WebAssembly.Module): boolean {
  return WebAssembly.Module.exports(module).some(({ name }) => name === 'useFuel');
}

export function hasRowidHook(module: WebAssembly.Module): boolean {
  return WebAssembly.Module.exports(module).some(({ name }) => name === 'setRowidHook');
}

export class Meter {
  /** The fuel that the last command has used. */
  used = 0;
  /** The fuel of all calls that compiled SQL. It bounds what the instance's caches can save a later command. */
  compiled = 0;
  /** Set by whatever compiles SQL during the current call. */
  hasCompiled = false;
  #counter: FuelExports;
  /** Undefined while no metered command runs. */
  #limit: number | undefined;
  #statementLimit = Infinity;
  /** The value of `used` at which the current statement reaches that limit. */
  #statementEnd = 0;
  #depth = 0;
  #filled = Infinity;

  constructor(exported: WebAssembly.Exports) {
    this.#counter = 'useFuel' in exported ? (exported as unknown as FuelExports) : NO_COUNTER;
  }

  /** Whether a metered command is running SQL. */
  get isRunning(): boolean {
    return this.#depth > 0;
  }

  get isExhausted(): boolean {
    return this.#counter.getFuel() < 0;
  }

  /** Without a `limit`, the command is not metered. */
  beginCommand(limit: number | undefined, statementLimit: number = Infinity): void {
    this.#limit = this.#counter === NO_COUNTER ? undefined : limit;
    this.#statementEnd = this.#statementLimit = Math.min(statementLimit, FUEL_MAX);
    this.used = 0;
  }

  endCommand(): void {
    this.#limit = undefined;
  }

  /** Runs SQL between two statements of a command, without charging it. */
  unmetered<T>(run: () => T): T {
    const limit = this.#limit;
    this.#limit = undefined;
    try {
      return run();
    } finally {
      this.#limit = limit;
    }
  }

  /** Lowers the limit of each statement that `run` compiles or steps. */
  withStatementLimit(limit: number, run: () => void): void {
    const before = this.#statementLimit;
    this.#statementLimit = Math.min(before, limit);
    try {
      run();
    } finally {
      this.#statementLimit = before;
    }
  }

  /** Precedes a call into SQLite. Calls may nest. */
  enter(startsStatement: boolean): void {
    if (this.#limit === undefined || this.#depth++ > 0) return;
    this.hasCompiled = false;
    if (startsStatement) this.#statementEnd = this.used + this.#statementLimit;
    this.refill(Math.min(this.#limit, this.#statementEnd) - this.used);
  }

  leave(): void {
    if (this.#limit === undefined || --this.#depth > 0) return;
    const used = this.refill(Infinity);
    this.used += used;
    if (this.hasCompiled) this.compiled += used;
  }

  /** Charges a metered command for work of the host. Traps if the fuel is exhausted. */
  use(fuel: number): void {
    if (this.#depth > 0) this.#counter.useFuel(fuel);
  }

  /** Traps if a metered command is running SQL. */
  exhaust(): void {
    if (this.#depth > 0) this.#counter.useFuel(Math.min(this.#filled, FUEL_MAX) + 1);
  }

  useBetweenCalls(fuel: number): void {
    if (this.#limit !== undefined) this.used += fuel;
  }

  /** Sets the counter, and returns the fuel used since it was last set to a finite amount. */
  refill(fuel: number): number {
    const used = this.#filled === Infinity ? 0 : this.#filled - this.#counter.getFuel();
    this.#filled = Math.floor(fuel);
    this.#counter.setFuel(this.#filled);
    return Math.max(0, used);
  }

  /** The exports would retain the instance's memory. */
  release(): void {
    this.#counter = NO_COUNTER;
  }
}
