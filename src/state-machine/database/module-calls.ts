/**
 * Runs the module operations of one command. They run before its SQL, which may need more than one
 * attempt.
 */
import { ByteReader } from '../../wire/bytes.ts';
import { FIRST_MODULE_CODE } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { AdmittedEntry } from '../sessions/admission.ts';
import { publicError } from './errors.ts';
import type { CommandContext } from './executor.ts';

/**
 * Returns the outcome, or null for a command whose SQL must still run. The caller then settles
 * the modules.
 */
export function startCalls(
  context: Pick<CommandContext, 'index' | 'modules'>,
  { starts, ends, input }: AdmittedEntry,
  ordinal: number,
): CommandOutcome | null {
  const { index } = context;
  const modules = context.modules();
  const body = new ByteReader(input.bytes, starts[ordinal], ends[ordinal]);
  try {
    if (input.bytes[body.at]! >= FIRST_MODULE_CODE) {
      return { ok: true, index, result: { type: 'statement', result: modules.run(body) } };
    }
    modules.prepare(ordinal, body.raw(body.remaining));
    return null;
  } catch (error) {
    modules.settle(false);
    return { ok: false, index, error: publicError(error) };
  }
}
