/**
 * Records client calls and results for debugging a failure. The verdict comes from the workloads'
 * own histories.
 */
import { inspect } from 'node:util';

/** Methods whose results take further calls. */
const HANDLES: readonly unknown[] = ['begin', 'cache', 'counter', 'database'];
/** Properties that group further methods. */
const GROUPS: readonly unknown[] = ['backups', 'databases', 'settings'];
/** Beyond this number, the older half of the calls is dropped. */
const MAX_CALLS = 200_000;
const SHOWN = { depth: 5, breakLength: Infinity, maxArrayLength: 1000, maxStringLength: 500 };

interface Call {
  readonly client: string;
  readonly method: string;
  readonly args: readonly unknown[];
  readonly begunAt: number;
  endedAt?: number;
  heard?: unknown;
}

/** The calls of one round. */
export class CallRecord {
  readonly #calls: Call[] = [];

  /** `real`, with its calls recorded under the name `client`. */
  watch<T extends object>(real: T, client: string): T {
    return new Proxy(real, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name);
        if (GROUPS.includes(name)) return this.watch(value as object, `${client} ${String(name)}`);
        if (typeof value !== 'function') return value;
        return (...args: unknown[]): unknown => {
          const result: unknown = value.apply(target, args);
          const method = String(name);
          const label = typeof args[0] === 'string' ? `${method}(${args[0]})` : method;
          const watched = (handle: object): object => this.watch(handle, `${client} ${label}`);
          if (!(result instanceof Promise)) {
            return HANDLES.includes(name) ? watched(result as object) : result;
          }
          const answer = this.note(client, method, args, result);
          return HANDLES.includes(name) ? answer.then(watched) : answer;
        };
      },
    });
  }

  /** Records one call; returns its `answer`. */
  note<T>(client: string, method: string, args: unknown[], answer: Promise<T>): Promise<T> {
    const call: Call = { client, method, args, begunAt: Date.now() };
    if (this.#calls.length === MAX_CALLS) this.#calls.splice(0, MAX_CALLS / 2);
    this.#calls.push(call);
    const end = (heard: unknown): void => void Object.assign(call, { endedAt: Date.now(), heard });
    answer.then(end, ({ code, outcome, message }) => end({ code, outcome, message }));
    return answer;
  }

  /** A line for each call, in the order in which they began, with the times that journal and logs have. */
  text(): string {
    const time = (ms?: number): string => (ms === undefined ? 'never' : new Date(ms).toISOString());
    const show = (value: unknown): string => inspect(value, SHOWN).replace(/\n\s*/g, ' ');
    const lines = this.#calls.map(
      ({ client, method, args, begunAt, endedAt, heard }) =>
        `${time(begunAt)} ${time(endedAt)} ${client}: ${method} ${show(args)} -> ${show(heard)}\n`,
    );
    return lines.join('');
  }
}
