/**
 * The recorded addresses match those that probing finds. After a SQLite upgrade, `UPDATE_PLACES=1`
 * regenerates them.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { readSqliteModules } from '../load/node.ts';
import { SQLITE_HASH } from '../load/sqlite-hash.ts';
import { readSqljsModules } from '../load/sqljs-node.ts';
import { SQLJS_HASH } from '../sqljs/names.ts';
import { SQLJS_PLACES } from '../sqljs/places.ts';
import { sqljsStarter } from '../sqljs/start.ts';
import { createSqliteEngine } from './engine.ts';
import { idleInstance } from './idle-instance.ts';
import { withProbed } from './known.ts';
import { SQLITE_PLACES } from './places.ts';
import { type KnownModule, probe } from './probe.ts';

const UPDATE = process.env['UPDATE_PLACES'] === '1';
const { hash, ...sqlite } = readSqliteModules();
const { sqljs, bridge, trampolines } = readSqljsModules();
const CASES = [
  { name: 'SQLITE_PLACES', folder: '.', hash, modules: sqlite, known: SQLITE_PLACES },
  {
    name: 'SQLJS_PLACES',
    folder: '../sqljs',
    hash: SQLJS_HASH,
    modules: { sqlite: sqljs, trampolines, start: sqljsStarter(bridge) },
    known: SQLJS_PLACES,
  },
];

describe('recorded addresses', () => {
  test.each(CASES)('$name are those that probing finds', ({ name, folder, modules, ...it }) => {
    const found: KnownModule = { hash: it.hash, probed: probe(idleInstance(modules)) };
    if (UPDATE) {
      const path = new URL(`${folder}/places.ts`, import.meta.url).pathname;
      writeFileSync(path, fileOf(name, folder, found));
      execFileSync('npx', ['biome', 'format', '--write', path]);
    } else {
      expect(it.known).toEqual(found);
    }
  });

  test('the hash in bundles matches the file', () => {
    expect(SQLITE_HASH).toBe(hash);
  });

  test.skipIf(UPDATE)('a file of another hash is probed', async () => {
    const known = { ...sqlite, hash };
    expect(await withProbed(known)).toBe(known);
    const other = { ...sqlite, hash: 'ff' };
    expect(() => createSqliteEngine(other)).toThrow();
    const probed = await withProbed(other);
    expect(probed).toEqual({ ...other, probed: SQLITE_PLACES.probed });
    const { id } = createSqliteEngine(probed);
    expect(id).toEqual({ ...createSqliteEngine(known).id, hash: 'ff' });
    expect(id.options).toMatch(/^\S+( \S+)*$/);
    expect(id.options).toContain(' ENABLE_FTS5 ');
  });
});

function fileOf(name: string, folder: string, known: KnownModule): string {
  const [contract, whose] =
    folder === '.' ? ['./probe.ts', "SQLite's"] : ['../sqlite/probe.ts', "sql.js's"];
  return `/**
 * Where the host finds what it looks at inside ${whose} module.
 * Made by \`UPDATE_PLACES=1 npx vitest run wasm/sqlite/known.test.ts\`.
 */
import type { KnownModule } from '${contract}';

/** What probing finds in this release's file. */
export const ${name}: KnownModule = ${JSON.stringify(known, null, 2)};
`;
}
