import { callName } from '../../src/modules/operations.ts';
import type { DecodedOperation } from '../../src/wire/operation.ts';
import { operationWords } from '../../ui/kit/operation-words.ts';

/** A one-line description of a decoded log operation. */
export function decodedWords(operation: DecodedOperation): string {
  if (operation.op === 'call') return callName(operation.code);
  return operationWords(operation);
}
