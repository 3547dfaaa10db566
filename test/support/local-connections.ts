/** Local connections on both builds of SQLite, without a driver. */
import { onTestFinished } from 'vitest';
import { NODE_HOST } from '../../src/drivers/host.ts';
import { driversBuild, officialBuild } from '../../src/drivers/package-files.ts';
import { LocalDatabase } from '../../wasm/local/database.ts';
import { LocalPages } from '../../wasm/local/pages.ts';
import { SpillFile } from '../../wasm/local/spill-file.ts';

export const BUILDS = { official: officialBuild, drivers: driversBuild };
export type BuildName = keyof typeof BUILDS;

/** It is closed after the test. Without `pages`, it opens a memory database. */
export function openLocal(build: BuildName, pages: LocalPages | null = null): LocalDatabase {
  const local = new LocalDatabase(
    BUILDS[build](),
    NODE_HOST,
    pages && { path: '/test.db', file: pages },
  );
  onTestFinished(() => local.close());
  return local;
}

export function writablePages(): LocalPages {
  const pages = new LocalPages(false, () => new SpillFile(NODE_HOST.files, new Set()));
  pages.isWritable = true;
  return pages;
}

/** Runs each line as a statement, and returns the rows of the last one. */
export function runLines(local: LocalDatabase, lines: string): unknown[][] {
  return lines
    .split('\n')
    .map((sql) => local.rows(sql, false))
    .at(-1)!;
}
