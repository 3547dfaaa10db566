/** `quorlite databases move`: its flags and its output. */

import type { Client } from '../../../client/contract.ts';
import { formatBytes } from '../../../config/units.ts';
import { resolveDeadline } from '../../../util/deadline.ts';
import { databaseNameIn } from '../../../wire/databases.ts';
import type { Definition, Flags, Invocation } from '../command.ts';
import {
  CONNECTION_FLAGS,
  type Target,
  targetOf,
  URL_DETAILS,
  withClient,
  withoutDatabase,
} from '../connection.ts';
import { checkLimits } from '../exceeded-limits.ts';
import { interruptibly } from '../stop-request.ts';
import { asUsage, refuseFlags, UsageError } from '../usage.ts';
import { abortMove, type MoveResult, type MoveStep, moveDatabase, reserveName } from './move.ts';

/** Long enough for an election and a checkpoint. */
const TIMEOUT_MS = 30_000;
const PROGRESS_MS = 5000;

export const STEP_NOTES: { readonly [step in MoveStep]: string } = {
  begin: 'starting the move',
  receive: 'reserving the name on the target',
  copy: 'copying what differs',
  pause: 'pausing writes',
  rest: 'copying the last pages',
  records: 'copying the last module data',
  verify: 'verifying the copy',
  commit: 'closing the database on the source',
  activate: 'opening the database on the target',
  finish: 'recording the end of the move',
};

export const moveCommand: Definition = {
  argumentSyntax: 'NAME [URL…]',
  flags: {
    to: {
      type: 'text',
      placeholder: 'URL,…',
      help: 'Nodes of the target cluster. Errors of the source name the first as the new URL',
    },
    'to-token': {
      ...CONNECTION_FLAGS['token']!,
      help: 'API secret or admin token of the target (or QUORLITE_TO_TOKEN)',
    },
    'to-tls': {
      ...CONNECTION_FLAGS['tls']!,
      help: 'Like --tls, for the target (or QUORLITE_TO_TLS)',
    },
    reserve: {
      type: 'boolean',
      help: 'Only check the target and reserve the name there, so that you can create its tokens before the move',
    },
    abort: {
      type: 'boolean',
      help: 'Keep the database on the source. With --to, also delete the incomplete copy',
    },
    force: {
      type: 'boolean',
      help: 'With --abort: reopen a database that was handed over, although the target may serve it too',
    },
    ...CONNECTION_FLAGS,
    timeout: { ...CONNECTION_FLAGS['timeout']!, defaultText: String(TIMEOUT_MS) },
  },
  details: `The source serves the database during the copy, and refuses writes for a moment at its end. From then on, calls to the
source fail with MOVED and the new URL. If the command is interrupted, run it again. URL… names the source.
${URL_DETAILS}`,
  examples: [
    'quorlite databases move shop --to https://db2.example.com --to-token env:DB2_SECRET',
    'quorlite databases move shop --abort',
  ],
  run,
};

async function run(invocation: Invocation): Promise<number | void> {
  const { flags, positionals, output } = invocation;
  const [word] = positionals;
  if (word === undefined || word.includes('://')) throw new UsageError('NAME is missing');
  const name = asUsage(() => databaseNameIn(word));
  const from = withoutDatabase(targetOf(invocation, positionals.slice(1)));
  const to = destinationOf(invocation, name);
  const deadline = resolveDeadline({ timeoutMs: flags.integer('timeout') }, TIMEOUT_MS);
  if (to === undefined && flags.on('abort'))
    refuseFlags(flags, ['to-token', 'to-tls'], 'without --to');
  if (flags.on('abort') && flags.on('reserve'))
    throw new UsageError('--reserve cannot be combined with --abort');
  if (flags.on('abort')) {
    const abort = (source: Client, target?: Client) =>
      abortMove({ name, source, target, ...deadline, force: flags.on('force') });
    const discarded = await withClient(from, (source) =>
      to ? withClient(to, (target) => abort(source, target)) : abort(source),
    );
    const copy = discarded ? ', and its copy on the target was deleted' : '';
    return output.result({ name, aborted: true, discarded }, () =>
      output.line(`${name} stays on the source${copy}`),
    );
  }
  if (flags.on('force')) throw new UsageError('--force requires --abort');
  if (to === undefined) throw new UsageError('--to is missing', 'name the target cluster');
  const note = (text: string): void => void (output.json || output.note(text, 'dim'));
  let reportedAt = performance.now();
  function onProgress(sentBytes: number, databaseBytes: number): void {
    if (performance.now() - reportedAt < PROGRESS_MS) return;
    reportedAt = performance.now();
    note(`sent ${formatBytes(sentBytes)}; the database has ${formatBytes(databaseBytes)}`);
  }
  const onStep = (step: MoveStep): void => note(STEP_NOTES[step]);
  const options = { name, url: to.urls[0]!, ...deadline, onStep, onProgress };
  const perform = flags.on('reserve') ? reserveName : moveDatabase;
  return interruptibly(output, async (signal) => {
    const result = await withClient(from, (source) =>
      withClient(to, async (target) => perform({ ...options, source, target, signal })),
    ).catch((error) => {
      // The error of an interruption is not printed, but the state of the move matters.
      if (signal.aborted && error.hint) output.note(error.hint, 'warn');
      if (error.code !== 'UNAUTHENTICATED' || !error.message.startsWith('target')) throw error;
      throw new UsageError(error.message, 'pass its API secret or an admin token with --to-token');
    });
    if (!result)
      return output.result({ name, reserved: true }, () =>
        output.line(`reserved ${name} on the target; the source still serves it`),
      );
    await checkLimits(output, to, name);
    output.result(result, () => {
      const pause = result.pausedMs === null ? '' : `; writes paused for ${result.pausedMs} ms`;
      output.line(`moved ${name} to ${result.url}${pause}`);
      if (result.missedBy?.length !== 0) output.note(cutoverWarning(result), 'warn');
    });
  });
}

function cutoverWarning({ name, missedBy }: MoveResult): string {
  const problem =
    missedBy === null
      ? "the source's leader did not report which members have stored the cutover"
      : `the cutover has not reached node ${missedBy.join(' and node ')} of the source`;
  return `warning: ${problem}. quorlite cluster recover on a member without it would make ${name} writable in both clusters; check with quorlite cluster status that all catch up`;
}

/** The target never gets the credentials of the source. */
function destinationOf(invocation: Invocation, name: string): Target | undefined {
  const { flags, env } = invocation;
  const urls = flags.text('to')?.split(',');
  if (urls === undefined) return undefined;
  if (urls.some((url) => url.trim() === '')) throw new UsageError('--to has an empty URL');
  const own: Flags = {
    text: (flag) => flags.text(`to-${flag}`),
    integer: (flag) => flags.integer(flag),
    on: () => false,
  };
  const variables = {
    QUORLITE_TOKEN: env['QUORLITE_TO_TOKEN'],
    QUORLITE_TLS: env['QUORLITE_TO_TLS'],
  };
  const target = targetOf({ ...invocation, flags: own, env: variables }, urls);
  if ((target.database ?? name) !== name)
    throw new UsageError('a move keeps the name of the database', 'give --to the URL of a cluster');
  return withoutDatabase(target);
}
