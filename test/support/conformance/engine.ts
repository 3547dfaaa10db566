/**
 * Conformance suite for SQL engines. Call `testEngine` from the engine's test file. Tests of
 * features that its `capabilities` lack are skipped.
 */
import { describe } from 'vitest';
import { testEngineCommands } from './engine-commands.ts';
import { testEngineFaults } from './engine-faults.ts';
import { testEngineForbidden } from './engine-forbidden.ts';
import { testEngineLimits } from './engine-limits.ts';
import { testEngineReaders } from './engine-readers.ts';
import { testEngineSql } from './engine-sql.ts';
import type { EngineFactory } from './engine-support.ts';

export function testEngine(name: string, factory: EngineFactory, faultStride: number): void {
  describe(`engine: ${name}`, () => {
    testEngineSql(factory);
    testEngineForbidden(factory);
    testEngineCommands(factory);
    testEngineLimits(factory);
    testEngineReaders(factory);
    testEngineFaults(factory, faultStride);
  });
}
