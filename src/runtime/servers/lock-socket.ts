/**
 * A lock for Linux without file locks: a listening socket in the directory, which processes in other containers reach too.
 * A process binds a socket with a unique name, and then connects to the others. Of two that do so concurrently, at least
 * one finds the other. A socket that refuses the connection was left by a killed process.
 */
import { randomUUID } from 'node:crypto';
import { closeSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join, resolve } from 'node:path';
import { isPermitted } from '../../util/permissions.ts';
import { inheritOwner } from './file-owner.ts';
import { startScriptThread } from './script-thread.ts';
import { existsSync, openSync, readdirSync, unlinkSync } from './unhooked-fs.ts';

const PREFIX = 'LOCK-';
const PROBE_MS = 10_000;
const [PENDING, LISTENING, REFUSED] = [0, 1, 2];

/**
 * A connection completes only asynchronously, and a lock is taken synchronously. So another thread connects. A busy holder
 * has a full backlog, which Bun's `connect` reports as a refusal, unlike its `fetch`.
 */
const PROBE = `
const { path, result } = workerData;
function report(state) {
  Atomics.store(result, 0, state);
  Atomics.notify(result, 0);
}
function reportError({ code }) {
  report(/refused|FailedToOpenSocket/i.test(code) ? ${REFUSED} : ${LISTENING});
}
const socket = load('node:net').connect({ path });
socket.on('connect', () => {
  report(${LISTENING});
  socket.destroy();
});
socket.on('error', (error) => {
  if ('Bun' in globalThis) fetch('http://localhost/', { unix: path }).catch(reportError);
  else reportError(error);
});`;

export interface LockSocket {
  readonly path: string;
  close(): void;
}

/** Another process's socket. `isListening` is false if that could not be checked. */
export interface OtherSocket {
  readonly path: string;
  readonly isListening: boolean;
}

/** Returns null if the address is in use, or the socket cannot be created. */
export function listenOn(address: string): Server | null {
  const server = createServer((socket) => socket.destroy());
  // The error event is asynchronous, but `listening` is set synchronously.
  server.on('error', () => {});
  server.listen({ path: address, exclusive: true });
  return server.listening ? server.unref() : null;
}

/** Returns null if the file system has no sockets. */
export function bindLockSocket(directory: string): LockSocket | null {
  const name = PREFIX + randomUUID();
  const server = withAddress(directory, name, listenOn);
  if (server === null) return null;
  const path = resolve(directory, name);
  // Only a user who may connect can tell that the socket of a killed process is dead.
  inheritOwner(path);
  return {
    path,
    close() {
      remove(path);
      server.close();
    },
  };
}

/** Finds a socket besides `own` whose process may be running. Removes those of dead processes. */
export function findOtherSocket(directory: string, own: LockSocket | null): OtherSocket | null {
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const path = resolve(directory, entry.name);
    const isCandidate = entry.name.startsWith(PREFIX) && !entry.isFile() && !entry.isDirectory();
    if (!isCandidate || path === own?.path) continue;
    const state = withAddress(directory, entry.name, probe);
    if (state === REFUSED) remove(path);
    else if (existsSync(path)) return { path, isListening: state === LISTENING };
  }
  // A competitor has connected between `bind` and `listen`, and removed the socket.
  if (own !== null && !existsSync(own.path)) return { path: own.path, isListening: true };
  return null;
}

/** Whether this process may use sockets in a directory. On Deno, `/proc` needs all permissions. */
export function mayUseLockSockets(): boolean {
  return (['env', 'net', 'read', 'run', 'sys', 'write'] as const).every((one) => isPermitted(one));
}

/** A socket's address has at most 107 bytes, so it names the directory by a descriptor. */
function withAddress<T>(directory: string, name: string, use: (address: string) => T): T {
  const fd = openSync(directory, 'r');
  try {
    return use(join(`/proc/self/fd/${fd}`, name));
  } finally {
    closeSync(fd);
  }
}

function probe(path: string): number {
  const result = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const thread = mayUseLockSockets() && startScriptThread(PROBE, { workerData: { path, result } });
  if (!thread) return PENDING;
  thread.on('error', () => {}).unref();
  Atomics.wait(result, 0, PENDING, PROBE_MS);
  return Atomics.load(result, 0);
}

function remove(path: string): void {
  try {
    unlinkSync(path);
  } catch {
    // Another process has removed it, or will.
  }
}
