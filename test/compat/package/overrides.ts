/** The packages for npm's `overrides`, in a project whose dependency wants the original drivers. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { beforeAll, describe, expect, test } from 'vitest';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import type { Run } from './single-file.ts';

/** Writes with two drivers, and prints the number of rows that the third reads. Only the drivers' own build has FTS4. */
const LIBRARY = `process.env.QUORLITE_REPLICATED_FILES = 'app.db';
const Database = require('better-sqlite3');
const sqlite3 = require('sqlite3').verbose();
new Database(':memory:').exec('CREATE VIRTUAL TABLE words USING fts4');
new Database('app.db').exec('CREATE TABLE IF NOT EXISTS runs (x)');
new (require('libsql'))('app.db').exec('INSERT INTO runs VALUES (1)');
require('libsql/promise');
import('libsql/promise').then(({ default: Promised }) => new Promised(':memory:').exec('SELECT 1'));
new sqlite3.Database('app.db').get('SELECT count(*) AS n FROM runs', (error, row) => console.log(String(error ?? row.n)));
`;

/** Registers tests in a project that installs the same tarball as `user()`. */
export function testOverrides(user: () => string, run: Run): void {
  describe('overrides', () => {
    let project = '';

    /** Runs a program twice on a single embedded node. */
    async function counts(file: string, cwd: string): Promise<string> {
      return (
        (await run(process.execPath, [file], cwd)) + (await run(process.execPath, [file], cwd))
      );
    }

    beforeAll(async () => {
      project = join(user(), '..', 'overrides');
      const library = join(user(), '..', 'library');
      for (const directory of [project, library]) mkdirSync(directory);
      const wanted = { 'better-sqlite3': '^11.0.0', libsql: '^0.4.4', sqlite3: '5.1.7' };
      const manifest = { name: 'library', version: '1.0.0', dependencies: wanted };
      writeFileSync(join(library, 'package.json'), JSON.stringify(manifest));
      writeFileSync(join(library, 'index.js'), LIBRARY);
      await run('npm', ['pack', library], project);

      const base = JSON.parse(readFileSync(join(user(), 'package.json'), 'utf8'));
      const [packing, additions] = fencedBlocks('overrides/README.md');
      await run('sh', ['-c', `${packing!.code.trim()} --pack-destination "$0"`, project], user());
      const documented = JSON.parse(additions!.code);
      const dependencies = {
        ...base.dependencies,
        ...documented.dependencies,
        library: 'file:library-1.0.0.tgz',
      };
      const overrides = { ...base.overrides, ...documented.overrides };
      writeFileSync(join(project, 'package.json'), JSON.stringify({ dependencies, overrides }));
      writeFileSync(join(project, 'app.js'), "require('library');");
      await run('npm', ['install', '--offline', '--no-audit', '--no-fund'], project);
    });

    test('replace the drivers of a dependency', async () => {
      expect(await counts('app.js', project)).toBe('1\n2\n');
    }, 60_000);

    test.each(['cjs', 'esm'] as const)(
      'work in a single file that esbuild has bundled as %s',
      async (format) => {
        const file = format === 'cjs' ? 'app.cjs' : 'app.mjs';
        const directory = join(project, '..', `overrides-${format}`);
        const outfile = join(directory, file);
        const entryPoints = [join(project, 'app.js')];
        await build({
          entryPoints,
          outfile,
          format,
          bundle: true,
          platform: 'node',
          logLevel: 'error',
        });
        expect(await counts(file, directory)).toBe('1\n2\n');
      },
      60_000,
    );
  });
}
