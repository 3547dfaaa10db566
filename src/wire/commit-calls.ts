/** The module operations that an interactive transaction adds to its commit. Each travels as a step with the action `call`. */
import { QuorliteError } from '../util/error.ts';
import { releaseOf } from './feature-level.ts';
import * as Since from './since.ts';

export function commitCallsUnsupported(): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `addToCommit needs ${releaseOf(Since.commitCalls)} on all nodes`,
    { hint: 'nothing was applied; finish the upgrade, or put the operation into a txn list' },
  );
}

/** A node of release 0.7 cannot decode the step. */
export function explainCallRefusal(error: QuorliteError): QuorliteError {
  return error.message.startsWith('malformed bytes') ? commitCallsUnsupported() : error;
}
