/** `EventEmitter`, with types that do not need `@types/node`. */
// Node.js, Deno and Bun have this module built in. The build gives browsers and Workers the package of that name.
// biome-ignore lint/suspicious/noTsIgnore: it has types only in the type checks that include Node's
// @ts-ignore
import { EventEmitter } from 'events';

/** A function that an event calls. */
// biome-ignore lint/suspicious/noExplicitAny: each event has its own arguments
export type Listener = (...args: any[]) => void;

/** The name of an event. */
export type EventName = string | symbol;

/** The methods of Node's `EventEmitter`. */
export interface Emitter {
  /** Adds a listener. */
  on(event: EventName, listener: Listener): this;
  /** The same as `on`. */
  addListener(event: EventName, listener: Listener): this;
  /** Adds a listener for the next event only. */
  once(event: EventName, listener: Listener): this;
  /** Adds a listener before the others. */
  prependListener(event: EventName, listener: Listener): this;
  /** Adds a listener before the others, for the next event only. */
  prependOnceListener(event: EventName, listener: Listener): this;
  /** Removes a listener. */
  off(event: EventName, listener: Listener): this;
  /** The same as `off`. */
  removeListener(event: EventName, listener: Listener): this;
  /** Removes the listeners of one event, or of all events. */
  removeAllListeners(event?: EventName): this;
  /** Returns the listeners of an event. */
  listeners(event: EventName): Listener[];
  /** Like `listeners`, but those added with `once` are wrapped. */
  rawListeners(event: EventName): Listener[];
  /** Returns the number of listeners of an event. */
  listenerCount(event: EventName): number;
  /** Returns the events that have listeners. */
  eventNames(): EventName[];
  /** Sets the number of listeners of an event above which a warning is printed. */
  setMaxListeners(count: number): this;
  /** Returns the value of `setMaxListeners`. Default: 10. */
  getMaxListeners(): number;
  /** Calls the listeners of an event, and returns whether it has any. Throws an `error` that has no listener. */
  emit(event: EventName, ...args: unknown[]): boolean;
}

/** Node's `EventEmitter`, the base class of `Database` and `Statement`. */
export const BaseEmitter = EventEmitter as new () => Emitter;
