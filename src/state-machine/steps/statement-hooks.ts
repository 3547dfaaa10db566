/**
 * The step that follows the statements of each command, and their summary in a commit of pages. Unlike those of `list.ts`,
 * it also runs in apply threads.
 */

import * as Since from '../../wire/since.ts';
import type { CommandContext } from '../database/executor.ts';
import type { StatementHooks } from '../database/statement-hooks.ts';
import { RebuildGuard } from './rebuild/guard.ts';
import { Level7Guard } from './rebuild/level-7/guard.ts';

export { noteAfterPages } from './rebuild/step.ts';

/** The hooks of the context's feature level. */
export function statementHooksOf(context: CommandContext): StatementHooks {
  return context.level >= Since.recentCopies ? new RebuildGuard(context) : new Level7Guard(context);
}
