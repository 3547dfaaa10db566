/** Selects the engine for the state machine and cluster suites. */
import { afterAll, describe, expect, test } from 'vitest';
import type { Engine } from '../../wasm/engine.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';

let load: () => Engine = loadSqliteEngine;

/** The default engine, unless `suitesOn` has selected another. */
export function engineUnderTest(): Engine {
  return load();
}

/**
 * Registers the tests of other files again, on the engine that `other` loads. Paths are relative to
 * the repository root.
 */
export async function suitesOn(
  name: string,
  other: () => Engine,
  paths: readonly string[],
): Promise<void> {
  load = other;
  afterAll(() => {
    load = loadSqliteEngine;
  });
  test(`the engine under test is ${name}`, () => {
    expect(engineUnderTest().id.name).toBe(name);
  });
  for (const path of paths) {
    // The query makes a separate module per engine, so the file registers its tests again.
    const url = `${new URL(`../../${path}`, import.meta.url).pathname}?on=${name}`;
    await describe(`${path} on ${name}`, async () => {
      await import(/* @vite-ignore */ url);
    });
  }
}
