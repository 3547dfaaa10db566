import { describe, expect, it } from 'vitest';
import {
  applyEntry,
  applyNext,
  execute,
  MemoryCheckpoint,
  openTestMachine,
} from '../../test/support/entries.ts';
import { EntryKind, makeEntry } from '../wire/entry.ts';
import { encodeLevelChange, FEATURE_LEVELS } from '../wire/feature-level.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { StateMachine } from './contract.ts';
import { RAISED_PATTERN_BYTES, SETTINGS } from './settings/settings.ts';

const [, NEWEST] = FEATURE_LEVELS;

function raise(machine: StateMachine, level: number, isBootstrap = false): void {
  const payload = encodeLevelChange({ level, isBootstrap });
  const index = machine.applied.index + 1;
  applyEntry(machine, makeEntry(1, index, EntryKind.level, payload));
}

function checkpointOf(machine: StateMachine) {
  return new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP)).content();
}

describe('the feature level', () => {
  it('starts at 1, is raised by an entry, never falls, and survives checkpoints', () => {
    const machine = openTestMachine();
    expect(machine.level).toBe(1);
    applyNext(machine, execute('CREATE TABLE t (x)'));
    raise(machine, NEWEST);
    raise(machine, 1);
    expect(machine.level).toBe(NEWEST);
    const restored = openTestMachine({ checkpoint: checkpointOf(machine) });
    expect(restored.level).toBe(NEWEST);
    machine.close();
    restored.close();
  });

  it('is omitted from level 1 checkpoints, so every release can read them', () => {
    const machine = openTestMachine();
    applyNext(machine, execute('CREATE TABLE t (x)'));
    expect([...checkpointOf(machine).entries('settings')]).toEqual([]);
    machine.close();
  });

  it('applies the new-cluster settings only at bootstrap', () => {
    const [old, young] = [openTestMachine(), openTestMachine()];
    raise(old, NEWEST);
    raise(young, NEWEST, true);
    for (const [name, spec] of Object.entries(SETTINGS)) {
      const upgraded = name === 'patternBytes' ? RAISED_PATTERN_BYTES : spec.default;
      expect(old.settings()[name]).toBe(upgraded);
      expect(young.settings()[name]).toBe(spec.atBootstrap ?? upgraded);
    }
    old.close();
    young.close();
  });

  it('stops a node that does not support it, with a clear error', () => {
    const machine = openTestMachine();
    const refused = expect.objectContaining({
      code: 'NOT_SUPPORTED',
      message: expect.stringContaining(`feature level ${NEWEST + 1}`),
    });
    expect(() => raise(machine, NEWEST + 1)).toThrow(refused);
    expect(machine.failure).toEqual(refused);
    expect(() => applyNext(machine, execute('SELECT 1'))).toThrow(refused);
    machine.close();
  });
});
