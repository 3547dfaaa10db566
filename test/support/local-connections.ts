/** Local connections on both builds of SQLite, without a driver. */
import { randomFillSync } from 'node:crypto';
import { onTestFinished } from 'vitest';
import { driversBuild, officialBuild } from '../../src/drivers/package-files.ts';
import { LocalDatabase } from '../../wasm/local/database.ts';
import type { LocalPages } from '../../wasm/local/pages.ts';

export const BUILDS = { official: officialBuild, drivers: driversBuild };
export type BuildName = keyof typeof BUILDS;

const HOST = { wallMs: Date.now, random: randomFillSync, monotonicMs: () => 0 };

/** It is closed after the test. Without `pages`, it opens a memory database. */
export function openLocal(build: BuildName, pages: LocalPages | null = null): LocalDatabase {
  const local = new LocalDatabase(BUILDS[build](), HOST, pages);
  onTestFinished(() => local.close());
  return local;
}

/** Runs each line as a statement, and returns the rows of the last one. */
export function runLines(local: LocalDatabase, lines: string): unknown[][] {
  return lines
    .split('\n')
    .map((sql) => local.rows(sql, false))
    .at(-1)!;
}
