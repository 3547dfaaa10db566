/**
 * `npm run proof`: applies each mutant in `test/integration/mutants`, and checks that the simulator detects it.
 */
import { join } from 'node:path';
import { prove } from '../test/integration/mutants/proof.ts';

process.exitCode = await prove(join(import.meta.dirname, '..'), process.argv.slice(2));
