/** The `connection` operation, with its rules. */

import type { FeatureOperation } from '../../../state-machine/features.ts';
import { isLargeOperation } from '../../../state-machine/validation/own-entry.ts';
import { ValidatingReader } from '../../../state-machine/validation/well-formed.ts';
import { readLoggedStatements } from '../../../wire/logged-statements.ts';
import { readParams } from '../../../wire/value.ts';
import { runConnectionLog } from './run-log.ts';

export const CONNECTION_OPERATION: FeatureOperation = {
  refuseMalformed(body) {
    const reader = new ValidatingReader(body, 1);
    readLoggedStatements(reader, () => void readParams(reader));
    reader.finish();
  },
  needsOwnEntry: isLargeOperation,
  run: runConnectionLog,
};
