/** The application that is measured: shared lists on one server. */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startStepProcess } from '../support/step-process.mjs';
import { JWT } from './users.mjs';

export const NODE = new URL('node.mjs', import.meta.url);
export const SECRET = randomUUID();
export const ADD = 'INSERT INTO items (id, list, text, author) VALUES (:id, :group, :text, :user)';

const SCHEMA = `
  CREATE TABLE lists (id TEXT NOT NULL PRIMARY KEY, name TEXT);
  CREATE TABLE members (list TEXT NOT NULL REFERENCES lists ON DELETE CASCADE,
    user TEXT NOT NULL, role TEXT NOT NULL, PRIMARY KEY (list, user));
  CREATE TABLE items (id TEXT NOT NULL PRIMARY KEY,
    list TEXT REFERENCES lists ON DELETE CASCADE, text TEXT, done INTEGER DEFAULT 0, author TEXT);
  CREATE INDEX members_user ON members (user);
  CREATE INDEX items_list ON items (list);`;

export const SHARING = {
  version: 1,
  members: { table: 'members', user: 'user', role: 'role' },
  tables: {
    lists: { group: 'id', columns: ['id', 'name'] },
    members: { group: 'list', columns: ['list', 'user', 'role'] },
    items: { group: 'list', columns: ['id', 'list', 'text', 'done', 'author'] },
  },
  actions: {
    add: { allow: ['owner'], args: { id: 'text', text: 'text' }, run: [ADD] },
    toggle: {
      allow: ['owner'],
      run: [
        'UPDATE items SET done = 1 - done WHERE id = (SELECT id FROM items WHERE list = :group)',
      ],
    },
  },
};

const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-shared-data-'));
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));

export function newDirectory() {
  return join(folder, randomUUID());
}

/** `list-N` belongs to `user-N`, modulo `users`. */
export async function startServer({ lists, users = lists, items, ...options }) {
  const server = await startStepProcess(NODE);
  const url = await server.call('start', {
    listen: '127.0.0.1:0',
    secretApi: SECRET,
    jwt: JWT,
    ...options,
  });
  await server.call(
    'batch',
    `${SCHEMA}
    INSERT INTO lists SELECT 'list-' || value, 'Shopping' FROM generate_series(0, ${lists - 1});
    INSERT INTO members SELECT 'list-' || value, 'user-' || (value % ${users}), 'owner'
      FROM generate_series(0, ${lists - 1});
    INSERT INTO items SELECT hex(randomblob(16)), 'list-' || (value % ${lists}), hex(randomblob(20)), 0, 'user-0'
      FROM generate_series(0, ${items - 1})`,
  );
  await server.call('share', SHARING);
  return { ...server, url };
}

/** Adds the CPU time that a process spends during `work` to its result. */
export async function withCpu({ call }, work) {
  const before = await call('cpuMs');
  const result = await work();
  return { ...result, cpuMs: (await call('cpuMs')) - before };
}

/** Measures two sides in each round, and alternates which goes first. */
export async function inTurns(count, sides, measure) {
  const rounds = [];
  for (let round = 0; round < count; round++) {
    const pair = [];
    for (const at of round % 2 ? [1, 0] : [0, 1]) pair[at] = await measure(sides[at]);
    rounds.push(pair);
  }
  return rounds;
}
