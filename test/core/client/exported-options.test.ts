/**
 * No exported function ignores an option. The names are read from the entry points, so a new export fails here until it is
 * in one of the lists. `test/integration/cluster/call-options.test.ts` covers the calls of a client.
 */
import { expect, test } from 'vitest';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { connect as connectInWorker } from '../../../src/client/remote/worker-connect.ts';
import { d1, migrate as migrateD1, replaceD1 } from '../../../src/exports/d1.ts';
import { drizzle, migrate as migrateDrizzle } from '../../../src/exports/drizzle.ts';
import { connect, createLogger, startNode } from '../../../src/exports/index.ts';
import { jwks } from '../../../src/exports/jwt.ts';
import { QuorliteDialect } from '../../../src/exports/kysely.ts';
import { migrate as migratePrisma, PrismaQuorlite } from '../../../src/exports/prisma.ts';
import { connectRqlite } from '../../../src/exports/rqlite.ts';
import { testSharing } from '../../../src/features/devices/servers/test-sharing.ts';
import { rtcLinks } from '../../../src/runtime/browser/links/rtc-links.ts';
import { backups } from '../../../src/runtime/workerd/backups.ts';
import { connect as connectObject } from '../../../src/runtime/workerd/connect.ts';
import {
  deleteDatabase,
  forwardToDatabase,
  issueToken,
} from '../../../src/runtime/workerd/databases.ts';
import { createWorker } from '../../../src/runtime/workerd/router.ts';
import { listFiles, readSource } from '../../support/source.ts';

/** No test gets as far as sending a request. */
const NODE = 'http://127.0.0.1:1';
const binding = { idFromName: (name: string) => name, get: () => ({}) } as never;
const client = connect(NODE);

function misspelt(valid: object = {}): never {
  return { ...valid, misspelt: true } as never;
}

/** For each name, a call of each of its implementations. */
const WITH_OPTIONS: { readonly [name: string]: readonly (() => unknown)[] } = {
  connect: [
    () => connect(NODE, misspelt()),
    () => connectInWorker(NODE, misspelt()),
    () => connectObject(binding, misspelt()),
    () => connectObject(binding, misspelt({ shortLived: true })),
  ],
  connectSql: [() => connectSql(NODE, misspelt())],
  connectRqlite: [() => connectRqlite('rqlite://127.0.0.1:1', misspelt())],
  startNode: [() => startNode(misspelt({ storage: 'memory' }))],
  createLogger: [() => createLogger(misspelt({ level: 'info', format: 'json' }))],
  jwks: [() => jwks(misspelt())],
  backups: [() => backups(misspelt({ to: 's3://bucket/path' }))],
  rtcLinks: [() => rtcLinks(misspelt())],
  testSharing: [() => testSharing({} as never, misspelt())],
  createWorker: [() => createWorker(misspelt())],
  deleteDatabase: [() => deleteDatabase(binding, 'name', misspelt())],
  forwardToDatabase: [() => forwardToDatabase(binding, 'name', new Request(NODE), misspelt())],
  issueToken: [() => issueToken(binding, 'name', misspelt({ secret: 's', rights: ['read'] }))],
  d1: [() => d1(client, misspelt()), () => d1(binding, misspelt())],
  replaceD1: [() => replaceD1({ QUORLITE: binding }, misspelt({ binding: 'DB', name: 'app' }))],
  drizzle: [() => drizzle(client, misspelt())],
  QuorliteDialect: [() => new QuorliteDialect(client, misspelt())],
  PrismaQuorlite: [() => new PrismaQuorlite(client, misspelt())],
  migrate: [
    () => migrateD1(client, misspelt({ migrations: [] })),
    () => migrateDrizzle(drizzle(client), misspelt({ migrations: {} })),
    () => migratePrisma(client, misspelt({ migrations: [] })),
  ],
};

const WITHOUT_OPTIONS = `
  ConcurrentKysely QuorliteDatabase QuorliteError QuorliteProvider SqliteError
  addToCommit defineSharing durableObject enableImport enableLibsql enableRqlite getQuorlite indexedDb memory openTelemetry opfs
  provideQuorlite quorlitePlugin real ref removeBrowserStorage setQuorlite sql sqljs syncStatus toDate toVector tracingWith
  useQuorlite useSyncStatus withConcurrentTransactions withDecoding`;
/** The classes pass their configuration to `startNode`, and the bindings share the check of `live-store.ts`. */
const CHECKED_ELSEWHERE = 'QuorliteNode QuorliteObserver liveQuery useLiveQuery';
/** These entry points replace other packages, and have their options. */
const DRIVERS = /sqlite|libsql-local/;

function exportedNames(code: string): string[] {
  const declared = code.match(/(?<=^export (?:function|const|class) )\w+/gm) ?? [];
  const listed = [...code.matchAll(/^export \{([^}]*)\}/gm)].flatMap(([, names]) =>
    names!.split(',').map((name) => name.trim()),
  );
  return [...declared, ...listed.filter((name) => name !== '' && !name.startsWith('type '))];
}

test('the lists have exactly the exported names', () => {
  const files = listFiles(['src/exports'], (path) => !DRIVERS.test(path.split('/').at(-1)!));
  const exported = new Set(files.flatMap((path) => exportedNames(readSource(path).code)));
  const others = `${WITHOUT_OPTIONS} ${CHECKED_ELSEWHERE}`.trim().split(/\s+/);
  expect([...exported].sort()).toEqual([...Object.keys(WITH_OPTIONS), ...others].sort());
});

test.each(Object.entries(WITH_OPTIONS))('%s refuses an unknown option', async (_, calls) => {
  for (const call of calls) await expect(async () => call()).rejects.toThrow('misspelt');
});

test('a URL with query parameters is refused, and is not shown', () => {
  for (const open of [connect, connectInWorker, connectSql]) {
    expect(() => open(`${NODE}?database=preview`)).toThrow(
      /^the URL of a node takes no query parameters: remove them$/,
    );
  }
});

test('a client of rqlite refuses a lock, because it cannot check one', async () => {
  const db = connectRqlite('rqlite://127.0.0.1:1');
  const options = { lock: { key: 'job', token: 1 } };
  for (const write of [
    () => db.execute('DELETE FROM t', [], options),
    () => db.batch('DELETE FROM t', options),
  ])
    await expect(write()).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
});

test('the options that select a Durable Object are refused where they cannot', () => {
  const stub = () => ({ fetch });
  expect(() => connectObject(NODE, { name: 'acme' })).toThrow('need a binding');
  expect(() => connectObject(stub, { name: 'acme' })).toThrow('needs a Durable Object binding');
  expect(() => connectObject(binding, { name: 'acme', node: 2 })).toThrow('cannot be combined');
});
