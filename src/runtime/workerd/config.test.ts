import { expect, test } from 'vitest';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { SQLITE_HASH } from '../../../wasm/load/sqlite-hash.ts';
import { configOfEnvironment, resolveObjectConfig, resolveObserverConfig } from './config.ts';

const SECRETS = { secretRaft: 'x'.repeat(16), secretApi: 'y'.repeat(16) };

test('string variables are configuration, and bindings are ignored', () => {
  const env = { QUORLITE: { get: () => {} }, QUORLITE_LOG: 'warn', OTHER: 'x' };
  expect(configOfEnvironment(env)).toEqual({ log: 'warn' });
  expect(() => configOfEnvironment({ QUORLITE_LOGG: 'warn' })).toThrow(/QUORLITE_LOGG/);
});

test('a standalone database needs no configuration', () => {
  const { id, limits, nodes, listen } = resolveObjectConfig({}, 1);
  expect({ id, listen, nodes }).toEqual({ id: 1, listen: null, nodes: [{ id: 1, url: '' }] });
  expect(limits.pageCacheBytes).toBeGreaterThan(0);
  expect(resolveObjectConfig({ limits: { pageCacheBytes: 2 ** 20 } }, 1).limits).toMatchObject({
    pageCacheBytes: 2 ** 20,
    maxBodyBytes: limits.maxBodyBytes,
  });
});

test('timed checkpoints are rare, because their rows are billed', () => {
  expect(resolveObjectConfig({}, 1).checkpoint.ms).toBe(600_000);
  expect(resolveObjectConfig({ checkpoint: { ms: 5000 } }, 1).checkpoint.ms).toBe(5000);
});

test("a node's URL must have the path of its object", () => {
  const nodes = { 1: 'https://db.example.com', 2: 'https://other.example.com' };
  expect(() => resolveObjectConfig({ ...SECRETS, nodes }, 1)).toThrow(
    /must be https:\/\/db.example.com\/nodes\/1,/,
  );
  const right = { ...nodes, 1: 'https://db.example.com/nodes/1' };
  expect(resolveObjectConfig({ ...SECRETS, nodes: right }, 1).advertise).toBe(right[1]);
});

test('a node that other hosts can reach needs secrets', () => {
  const here = { 1: 'http://127.0.0.1:8787/nodes/1' };
  expect(resolveObjectConfig({ nodes: here }, 1).secretApi).toBe(null);
  const there = { 1: 'https://db.example.com/nodes/1' };
  expect(() => resolveObjectConfig({ nodes: there }, 1)).toThrow(
    /QUORLITE_SECRET_API and QUORLITE_SECRET_RAFT/,
  );
  const mixed = { ...here, 2: 'https://other.example.com' };
  expect(() => resolveObjectConfig({ nodes: mixed }, 1)).toThrow(/QUORLITE_SECRET_RAFT/);
});

test('variables meant for the other class give a hint to bind it', () => {
  const observe = ['https://db.example.com'];
  expect(() => resolveObjectConfig({ observe }, 1)).toThrow(
    expect.objectContaining({ hint: expect.stringContaining('QuorliteObserver') }),
  );
  const nodes = { 1: 'https://db.example.com', 4: 'https://edge.example.com/nodes/4' };
  expect(() => resolveObserverConfig({ nodes, role: 'learner' })).toThrow(
    expect.objectContaining({ hint: expect.stringContaining('QuorliteNode for a learner') }),
  );
});

test('an encryption key is refused, because it would have no effect', () => {
  const env = { QUORLITE_ENCRYPTION_KEY: 'ab'.repeat(32) };
  const refusal = 'does not support encryptionKey';
  expect(() => resolveObjectConfig(configOfEnvironment(env), 1)).toThrow(refusal);
  const observer = configOfEnvironment({ ...env, QUORLITE_OBSERVE: 'https://db.example.com' });
  expect(() => resolveObserverConfig(observer)).toThrow(refusal);
});

test('the engine hash constant matches the SQLite file', () => {
  expect(SQLITE_HASH).toBe(loadSqliteEngine().id.hash);
});
