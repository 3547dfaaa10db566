/**
 * Runs the state machine suites on the sql.js engine, except for limits that are measured only on
 * the default engine.
 */
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { suitesOn } from '../../support/engine.ts';

await suitesOn('sqljs', loadSqljsEngine, [
  'src/state-machine/state-machine.test.ts',
  'src/state-machine/operations.test.ts',
  'src/state-machine/validation/hints.test.ts',
  'src/state-machine/database/pragmas.test.ts',
  'src/state-machine/database/counts.test.ts',
  'src/state-machine/database/damaged-pages.background.test.ts',
  'src/state-machine/workload.background.test.ts',
  'src/state-machine/checkpoint.test.ts',
  'src/state-machine/reads/reads.test.ts',
  'src/features/drop-in/apply/run-log.background.test.ts',
  ...ciOrCampaign(
    [],
    [
      'src/state-machine/interactive/replay.background.test.ts',
      'src/state-machine/database/poison.background.test.ts',
      'src/features/drop-in/apply/schema-edits.background.test.ts',
      'src/state-machine/database/foreign-keys.background.test.ts',
      'src/state-machine/database/temp-objects.background.test.ts',
      'src/state-machine/sessions/sessions.test.ts',
    ],
  ),
]);
