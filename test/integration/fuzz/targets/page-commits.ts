/** Fuzz target for the `pages` operation, whole and in staged parts. */
import assert from 'node:assert/strict';
import { filterPage } from '../../../../src/api/modules/changes/table-filter.ts';
import { Items } from '../../../../src/state-machine/capture/items.ts';
import type { StateMachine } from '../../../../src/state-machine/contract.ts';
import type { CheckpointContent } from '../../../../src/storage/contract.ts';
import { executedEntry } from '../../../../src/wire/observer-entry.ts';
import { decodeOperation } from '../../../../src/wire/operation-reader.ts';
import type { CommitSummary } from '../../../../src/wire/page-commit.ts';
import type { CommandOutcome } from '../../../../src/wire/result.ts';
import { checkpointOf } from '../../../support/damaged-pages.ts';
import {
  applyEntry,
  applyNext,
  entryOf,
  execute,
  openTestMachine,
  raiseLevel,
  resultOf,
  run,
} from '../../../support/entries.ts';
import { baseOf, fileAfter, type Parts, partsOf } from '../../../support/page-commits.ts';
import { concat } from '../harness/mutate.ts';
import { outcomeOf, refuseCrashes } from '../harness/oracles.ts';
import { REFUSED, type Target } from '../harness/target.ts';

const WRITES = [
  "UPDATE t SET v = 'small' WHERE id = 1",
  'INSERT INTO t (v) VALUES (zeroblob(9000))',
  'CREATE INDEX sizes ON t (length(v))',
  // Three parts.
  'UPDATE t SET v = randomblob(3900); INSERT INTO t (v) SELECT v FROM t',
];
const INSERT = execute('INSERT INTO t (v) VALUES (1)');

function summary(): CommitSummary {
  const items = new Items(1024);
  const changes: NonNullable<CommitSummary['changes']>[number][] = [];
  items.reset('t');
  items.drain((block) => changes.push({ tables: block.tables, items: block.items.slice() }));
  return { sql: ['UPDATE t SET v = ?'], tables: ['t'], changesSchema: false, changes };
}

/** A database with the change feed on, and commits on top of it. */
function prepare(): { readonly checkpoint: CheckpointContent; readonly commits: Parts[] } {
  const machine = openTestMachine();
  raiseLevel(machine);
  resultOf(applyNext(machine, { op: 'settings', patch: { changeMs: 600_000 } })[0]);
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  for (let row = 0; row < 14; row++) run(machine, 'INSERT INTO t (v) VALUES (randomblob(3900))');
  const commits = WRITES.map((sql) =>
    partsOf(machine, fileAfter(machine, sql), { summary: summary() }),
  );
  const checkpoint = checkpointOf(machine);
  machine.close();
  return { checkpoint, commits };
}

function visiblePages(machine: StateMachine): string {
  const { pageCount, hash } = baseOf(machine);
  return `${pageCount} ${hash}`;
}

/** No part stops a replica, a refused commit changes no page, and a replica that restarts after each entry stays equal. */
const parts: Target = {
  name: 'machine/page-commits',
  trials: 300,
  refusals: [],
  memoryBytes: 256 * 1024 * 1024,
  open() {
    const { checkpoint, commits } = prepare();
    return (trial) => {
      const machine = openTestMachine({ checkpoint });
      let twin = openTestMachine({ checkpoint });
      function apply(operation: Uint8Array | typeof INSERT): CommandOutcome {
        const entry = entryOf({ index: machine.applied.index + 1 }, [{ operation }]);
        const outcomes = applyEntry(machine, entry);
        assert.deepEqual(applyEntry(twin, entry), outcomes);
        executedEntry(entry, () => false);
        refuseCrashes(outcomes);
        const stopped = twin;
        twin = openTestMachine({ checkpoint: checkpointOf(stopped) });
        stopped.close();
        assert.equal(twin.databaseHash(), machine.databaseHash());
        return outcomes[0]!;
      }
      const before = visiblePages(machine);
      const commit = trial.random.pick(commits);
      const mutated = trial.random.below(commit.length);
      const outcomes = commit.map((part, at) => {
        let operation = part(at === 0 ? 0 : machine.applied.index);
        if (at === mutated) {
          // Most bytes are page content, so half of the mutations are kept to the head.
          const length = trial.random.pick([Math.min(96, operation.length), operation.length]);
          operation = concat([trial.input(operation.slice(0, length)), operation.subarray(length)]);
          outcomeOf(() => machine.validate(operation));
          outcomeOf(() => decodeOperation(operation));
        }
        const pages = visiblePages(machine);
        const outcome = apply(operation);
        if (!outcome.ok) assert.equal(visiblePages(machine), pages);
        return outcome;
      });
      const isApplied = outcomes.every(({ ok }) => ok);
      if (trial.isIntact) assert.notEqual(visiblePages(machine), before);
      outcomeOf(() =>
        filterPage(machine.readModule('changes.read', ['2', null, 0]).rows, () => true),
      );
      const isUnchanged = visiblePages(machine) === before;
      const written = apply(INSERT);
      if (isUnchanged) resultOf(written);
      machine.close();
      twin.close();
      return isApplied || REFUSED;
    };
  },
};

export const PAGE_COMMITS: readonly Target[] = [parts];
