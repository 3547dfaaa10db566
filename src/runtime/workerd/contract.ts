/** As much of the Workers platform as is used here; its own types fit. */
import type { RowParam } from '../../storage/page-backing/rows.ts';

/** `ctx` of a Durable Object with SQLite storage. */
export interface ObjectContext {
  readonly storage: ObjectStorage;
}

/** `ctx.storage`. */
export interface ObjectStorage {
  readonly sql: {
    exec(sql: string, ...params: RowParam[]): Iterable<{ readonly [column: string]: unknown }>;
    /** Bytes on the disk. */
    readonly databaseSize: number;
  };
  /** Resolves when everything written before is safe. */
  sync(): Promise<void>;
  setAlarm(time: number): Promise<void>;
  deleteAlarm(): Promise<void>;
  /** The platform has it; here it is asked for only where a database is deleted. */
  deleteAll?(): Promise<void>;
}

/** A Durable Object's stub: requests go in, its answers come out. */
export interface Fetcher {
  fetch(input: string | Request, init?: RequestInit): Promise<Response>;
}

/** A stub with its object's id, by which it is told from a binding. */
export interface ObjectStub extends Fetcher {
  readonly id: unknown;
}

/** A binding to a class of Durable Objects. */
export interface ObjectNamespace {
  idFromName(name: string): unknown;
  get(id: never): Fetcher;
}

/** A WebSocket of this platform: it must be accepted before it does anything. */
export interface WorkerSocket {
  binaryType?: string;
  accept(): void;
  send(data: Uint8Array | string): void;
  close(code?: number, reason?: string): void;
  addEventListener(type: string, listener: (event: never) => void): void;
}

/** Text variables and bindings. */
export interface WorkerEnvironment {
  readonly [name: string]: unknown;
}

/** Name of the binding to the nodes' objects. */
export const BINDING = 'QUORLITE';

/** In place of a node's number: the object is a database on its own, whatever cluster its Worker is configured for. */
export const ALONE = 0;

/** Path below which node `id` is reached on its Worker. */
export function nodePath(id: number): string {
  return `/nodes/${id}`;
}

/** The node that a path names, or null. */
export function nodeOfPath(path: string): number | null {
  const match = /^\/nodes\/(0|[1-9]\d{0,8})(?:\/|$)/.exec(path);
  return match === null ? null : Number(match[1]);
}

/** The object that is node `id`. */
export function objectOf(namespace: ObjectNamespace, id: number): Fetcher {
  return namespace.get(namespace.idFromName(`node-${id}`) as never);
}
