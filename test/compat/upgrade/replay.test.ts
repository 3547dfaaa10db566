/**
 * Released feature levels are frozen. The current state machine applies the logs that were recorded with each release, and
 * must agree on every result, every error text and every hash.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { readEntry } from '../../../src/wire/entry.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../../wasm/load/previous-node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { MemoryCheckpoint, openTestMachine } from '../../support/entries.ts';
import { RELEASED_LEVELS, RELEASES } from '../../support/released.ts';
import { type Effect, effectOf, readLogs, stateOf } from './replay-records.ts';

const ENGINES = [loadPreviousEngine(), loadSqliteEngine()];

/** The only difference between releases: 0.2 added this hint to an error, also at level 1. */
const HINT_OF_0_2 = 'foreign keys may be off within a command, but must hold at its end';

function asInFirstRelease(effect: Effect): Effect {
  return JSON.parse(JSON.stringify(effect), (_, value) =>
    value === HINT_OF_0_2 ? undefined : value,
  );
}

describe.each(RELEASES)('a log of %s keeps its effects', { timeout: 300_000 }, (release) => {
  const newest = RELEASED_LEVELS[release]!;
  // CI leaves out the levels that an earlier release covers. Only 0.2 and later apply module calls at level 1.
  const lowest = newest === 2 ? 1 : newest;
  const logs = readLogs(release).filter(({ level }) => ciOrCampaign(level >= lowest, true));

  test.each(logs)('level $level: $name', ({ level, sqlite, entries }) => {
    const engine = ENGINES.find(({ id }) => id.version === sqlite);
    expect(engine, `SQLite ${sqlite}`).toBeDefined();
    const machine = openTestMachine({ engine });
    onTestFinished(() => machine.close());
    const checkpoint = new MemoryCheckpoint();
    for (const { label, bytes, effect, state } of entries) {
      const entry = readEntry(new Uint8Array(Buffer.from(bytes, 'base64')));
      const what = `entry ${entry.index}, ${label}`;
      const found = effectOf(machine, entry);
      expect(newest === 1 ? asInFirstRelease(found) : found, what).toEqual(effect);
      if (state) expect(stateOf(machine, level, checkpoint), what).toEqual(state);
    }
    // The scripts ran against a schema, and did not all fail alike.
    expect(machine.stats()['pages']).toBeGreaterThan(1);
  });
});
