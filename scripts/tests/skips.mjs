/**
 * The files whose skipped tests do not apply. Any other skip counts as a missing tool, and keeps a campaign from passing.
 * So these files must not skip a test for a missing tool.
 */
export const WITH_INAPPLICABLE_TESTS = [
  // They run suites on an engine, store or cache that lacks some capabilities.
  'test/integration/engines/state-machine.long.test.ts',
  'test/integration/live/parking.test.ts',
  'test/integration/simulator/cache-lru.background.test.ts',
  'wasm/page-store/memory.test.ts',
  'wasm/sqljs/engine.background.test.ts',
  // They run only in the campaign `porcupine`, which fails without Go.
  'test/integration/judges/porcupine.test.ts',
  'test/integration/judges/registers.test.ts',
];
