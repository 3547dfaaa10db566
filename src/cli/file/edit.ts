/** `quorlite file edit`: runs a program that has its own SQLite on an ordinary file, and commits the result. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { parse } from 'node:path';
import { runAsync } from '../../drivers/task.ts';
import { filesWith } from '../../drivers/thread/files.ts';
import { amendError, asQuorliteError, badRequest } from '../../util/error.ts';
import { requirePermission } from '../../util/permissions.ts';
import type { Invocation } from '../command.ts';
import { reasonOf } from '../errors.ts';
import { interruptibly } from '../stop-request.ts';
import { UsageError } from '../usage.ts';

const UNCHANGED = 'the database was not changed';
const STDERR = 2;

export function edit(path: string, invocation: Invocation): Promise<number | void> {
  const { output, positionals, env } = invocation;
  if (positionals.length < 2) throw new UsageError('COMMAND is missing');
  requirePermission('run', positionals[1]);
  const files = filesWith(env, true);
  return interruptibly(output, async (signal) => {
    await runAsync(files.request({ op: 'beginEdit', path }));
    const problem = await runProgram(path, invocation, signal);
    const ending = files.request({ op: 'endEdit', path, commits: problem === null });
    const index = await runAsync(ending).catch(explain);
    if (problem !== null) throw badRequest(`${positionals[1]} ${problem}`, UNCHANGED);
    output.result({ path, changed: index !== null, index }, () =>
      output.note(
        index === null ? `${path} was not changed` : `${path} was committed at log index ${index}`,
      ),
    );
  });
}

/** Null if it has succeeded, and otherwise what has happened to it. */
async function runProgram(
  path: string,
  { positionals, output, env }: Invocation,
  stop: AbortSignal,
): Promise<string | null> {
  const [, program, ...args] = positionals;
  try {
    stop.throwIfAborted();
    const child = spawn(program!, args, {
      stdio: ['inherit', output.json ? STDERR : 'inherit', 'inherit'],
      // A drop-in driver in the program must use the lent file too. It could never get the write lock.
      env: {
        ...env,
        QUORLITE_REPLICATED_FILES: undefined,
        QUORLITE_REPLACEABLE_FILES: undefined,
        QUORLITE_LOCAL_FILES: `${parse(path).root}**`,
      },
    });
    stop.addEventListener('abort', () => child.kill());
    const [code, signal] = await once(child, 'exit');
    if (stop.aborted) return 'was interrupted';
    if (signal !== null) return `was killed by ${signal}`;
    return code === 0 ? null : `exited with code ${code}`;
  } catch (error) {
    return `could not be started: ${reasonOf(error)}`;
  }
}

function explain(thrown: unknown): never {
  const error = asQuorliteError(thrown);
  if (error.outcome !== 'not-applied') throw error;
  throw amendError(error, { message: `the edit was not committed: ${error.message}` });
}
