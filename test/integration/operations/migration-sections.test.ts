/** Migrations with Up and Down sections, and the number 0, through every entry point. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import * as d1 from '../../../src/exports/d1.ts';
import * as drizzle from '../../../src/exports/drizzle.ts';
import * as prisma from '../../../src/exports/prisma.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { ByteWriter } from '../../../src/wire/bytes.ts';
import { type Migration, writeOperation } from '../../../src/wire/operation.ts';
import { runHere } from '../../support/cli.ts';
import { writeOldDirectory } from '../../support/old-log.ts';

const GOOSE = '-- +goose Up\nCREATE TABLE notes (body);\n\n-- +goose Down\nDROP TABLE notes;\n';
const DBMATE = '-- migrate:up\nINSERT INTO notes VALUES (1)\n-- migrate:down\nDELETE FROM notes\n';
const UNSUPPORTED = '-- +goose Up\n-- +goose ENVSUB ON\nCREATE TABLE notes (body);';

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-sections-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

async function start(dataDir?: string): Promise<RunningNode> {
  const storage = dataDir === undefined ? { storage: 'memory' as const } : { dataDir };
  const node = await startNode({ ...storage, listen: '127.0.0.1:0', log: 'silent' });
  onTestFinished(() => node.shutdown());
  await node.client.ready();
  return node;
}

function numbered(first: number, ...scripts: string[]): Migration[] {
  return scripts.map((sql, i) => ({ id: first + i, name: `m${i}`, sql }));
}

function folderOf(migrations: readonly Migration[]): string {
  const folder = join(temporaryFolder(), 'migrations');
  mkdirSync(folder);
  for (const { id, name, sql } of migrations)
    writeFileSync(join(folder, `000${id}_${name}.sql`), sql);
  return folder;
}

function command(node: RunningNode, migrations: readonly Migration[], ...words: string[]) {
  const urls = words.includes('--empty') ? [] : [node.url];
  return runHere(['migrate', ...words, '--json', '--dir', folderOf(migrations), ...urls]);
}

async function states(node: RunningNode, migrations: readonly Migration[]): Promise<string[]> {
  const { stdout } = await command(node, migrations, 'status');
  return JSON.parse(stdout).migrations.map(({ state }: { state: string }) => state);
}

function tables(node: RunningNode): Promise<string[]> {
  return node.client.queryColumn("SELECT name FROM sqlite_schema WHERE name = 'notes'");
}

type EntryPoint = (node: RunningNode, migrations: Migration[]) => Promise<unknown>;

/** Sends the operation without the checks of a client. */
const unchecked: EntryPoint = (node, migrations) => {
  const out = new ByteWriter();
  writeOperation(out, { op: 'migrate', migrations });
  return new Promise((resolve, reject) => {
    node.service.write({ operation: out.view(), timeoutMs: 20_000 }, (outcome) =>
      outcome.ok ? resolve(outcome) : reject(outcome.error),
    );
  });
};

const NATIVE: { readonly [name: string]: EntryPoint } = {
  'a list': (node, migrations) => node.client.migrate(migrations),
  'a folder': (node, migrations) => {
    const db = connect(node.url);
    return db.migrate(folderOf(migrations)).finally(() => db.close());
  },
  HTTP: async (node, migrations) => {
    const response = await fetch(`${node.url}/v1/migrate`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ migrations }),
    });
    const body = await response.json();
    if (!response.ok) throw body;
  },
};

function filesOf(migrations: readonly Migration[]) {
  return { migrations: migrations.map(({ name, sql }) => ({ name, sql })) };
}

const ADAPTERS: { readonly [name: string]: EntryPoint } = {
  D1: (node, migrations) => d1.migrate(node.client, filesOf(migrations)),
  Prisma: (node, migrations) => prisma.migrate(node.client, filesOf(migrations)),
  Drizzle: (node, migrations) =>
    drizzle.migrate(drizzle.drizzle(node.client), {
      journal: { entries: migrations.map(({ id, name }, idx) => ({ idx, when: id, tag: name })) },
      migrations: Object.fromEntries(migrations.map(({ sql }, idx) => [`m000${idx}`, sql])),
    }),
};

test.each(Object.entries({ ...NATIVE, ...ADAPTERS, unchecked }))(
  '%s applies only Up sections, once',
  async (_, migrate) => {
    const node = await start();
    await expect(migrate(node, numbered(0, UNSUPPORTED))).rejects.toMatchObject({
      code: 'BAD_REQUEST',
    });
    expect(await tables(node)).toEqual([]);
    await migrate(node, numbered(0, GOOSE, DBMATE));
    await migrate(node, numbered(0, GOOSE, DBMATE));
    expect(await node.client.queryColumn('SELECT body FROM notes')).toEqual([1]);
  },
);

test('the number 0 is out of order once another migration is applied', async () => {
  const node = await start();
  await node.client.migrate(numbered(1, GOOSE));
  const migrations = numbered(0, 'SELECT 1', GOOSE);
  await expect(node.client.migrate(migrations)).rejects.toMatchObject({
    code: 'MIGRATION_MISMATCH',
  });
  expect(await states(node, migrations)).toEqual(['late', 'applied']);
});

describe('quorlite migrate', () => {
  test('checks and applies only Up sections', async () => {
    const node = await start();
    const migrations = numbered(0, GOOSE, DBMATE);
    expect(await states(node, migrations)).toEqual(['pending', 'pending']);
    for (const words of [['check', '--empty'], ['up', '--to', '0'], ['check'], ['up']])
      expect(await command(node, migrations, ...words)).toMatchObject({ code: 0 });
    expect(await node.client.queryColumn('SELECT body FROM notes')).toEqual([1]);
    expect(await states(node, migrations)).toEqual(['applied', 'applied']);
  });

  test('refuses an unsupported directive, except in a baseline', async () => {
    const node = await start();
    const migrations = numbered(0, UNSUPPORTED);
    expect(await states(node, migrations)).toEqual(['invalid']);
    for (const words of [['status'], ['check', '--empty'], ['check'], ['up']])
      expect(await command(node, migrations, ...words)).toMatchObject({ code: 1 });
    expect(await command(node, migrations, 'baseline', '--to', '0')).toMatchObject({ code: 0 });
    expect(await node.client.migrate(migrations)).toEqual({ applied: [], current: 0 });
    expect(await tables(node)).toEqual([]);
  });
});

test.each([1, 2])(
  'log entries of feature level %i keep their effect, and their recorded files still match',
  async (level) => {
    const dataDir = join(temporaryFolder(), 'data');
    const migrations = numbered(1, GOOSE);
    // Those levels refuse the number 0, and run the Down section too.
    const commands = [numbered(0, GOOSE), migrations].map(
      (list) => ({ op: 'migrate', migrations: list }) as const,
    );
    await writeOldDirectory(dataDir, { level, commands });
    const node = await start(dataDir);
    expect(await node.client.queryColumn('SELECT id FROM quorlite_migrations')).toEqual([1]);
    expect(await states(node, migrations)).toEqual(['applied']);
    for (const migrate of Object.values(NATIVE)) await migrate(node, migrations);
    expect(await tables(node)).toEqual([]);
  },
);
