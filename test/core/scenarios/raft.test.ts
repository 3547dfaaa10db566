/**
 * Runs transcripts of the Raft core. `raft/` has one per rule or regression. `etcd/` has the
 * scenarios of etcd's test scripts, rewritten in our commands as an independent check. Each is
 * named after its script in `testdata` of https://github.com/etcd-io/raft (Apache-2.0) and asserts
 * what that script shows. Two scripts cover features that this core lacks: unvalidated membership
 * changes, and lease reads.
 *
 * `UPDATE_SCENARIOS=1` regenerates the outputs; review the diff before committing it. Claims are
 * always checked.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { RaftWorld } from '../../support/raft-world.ts';
import { replay } from '../../support/transcript.ts';

const update = process.env['UPDATE_SCENARIOS'] === '1';

describe.each(['raft', 'etcd'])('%s', (name) => {
  const folder = new URL(`./${name}/`, import.meta.url);
  const files = readdirSync(folder).filter((file) => file.endsWith('.txt'));
  for (const file of files.sort()) {
    const url = new URL(file, folder);
    const text = readFileSync(url, 'utf8');
    test(text.slice(2, text.indexOf('\n')), () => {
      const world = new RaftWorld();
      const fresh = replay(text, (command) => world.run(command));
      if (update) writeFileSync(url, fresh);
      else expect(fresh).toBe(text);
    });
  }
});
