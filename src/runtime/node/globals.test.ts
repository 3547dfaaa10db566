/** An embedded node must not modify the host program's global state. */
import { EventEmitter } from 'node:events';
import { expect, test } from 'vitest';
import { connect } from '../servers/connect.ts';
import { startNode } from './start-node.ts';

/** Captures all globals, their prototypes and the process's listeners. */
function shared(): ReadonlyMap<string, unknown> {
  const found = new Map<string, unknown>();
  for (const name of Object.getOwnPropertyNames(globalThis)) {
    const { value, get, set } = Object.getOwnPropertyDescriptor(globalThis, name)!;
    // Getters load their values lazily, so they are not invoked.
    found.set(name, get ? 'getter' : value);
    if (set && !get) found.set(`${name} (set)`, set);
    const { prototype } = (value ?? {}) as { prototype?: object };
    if (prototype === undefined || prototype === null) continue;
    for (const key of Reflect.ownKeys(prototype)) {
      const own = Object.getOwnPropertyDescriptor(prototype, key)!;
      found.set(`${name}.prototype.${String(key)}`, own.value ?? own.get);
    }
  }
  for (const event of process.eventNames()) {
    found.set(`process.on ${String(event)}`, process.listenerCount(event));
  }
  found.set('defaultMaxListeners', EventEmitter.defaultMaxListeners);
  found.set('stackTraceLimit', Error.stackTraceLimit);
  found.set('cwd', process.cwd());
  found.set('env', JSON.stringify(process.env));
  return found;
}

test.each(['sqlite', 'sqljs'] as const)(
  'a listening node leaves globals unchanged, with engine %s',
  async (engine) => {
    // Node replaces these getters with values on first access.
    expect([globalThis.atob, globalThis.Headers]).not.toContain(undefined);
    // The client accesses these only if its link seems slow, as on a busy machine.
    expect([globalThis.CompressionStream, globalThis.DecompressionStream]).not.toContain(undefined);
    const { Request, Response } = globalThis;
    const before = shared();
    const node = await startNode({
      listen: '127.0.0.1:0',
      storage: 'memory',
      log: 'silent',
      engine,
    });
    const db = connect(node.url);
    await db.execute('CREATE TABLE t (a)');
    expect((await fetch(`${node.url}/v1/cluster`)).ok).toBe(true);
    const during = shared();
    const changed = [...before].filter(([name, value]) => !Object.is(during.get(name), value));
    expect(changed.map(([name]) => name)).toEqual([]);
    expect([...during.keys()].filter((name) => !before.has(name))).toEqual([]);
    expect([globalThis.Request, globalThis.Response]).toEqual([Request, Response]);
    await db.close();
    await node.shutdown();
  },
);
