/** `quorlite sql`: runs the interactive shell or a script. */

import { existsSync } from 'node:fs';
import { deadlineOf } from '../../util/deadline.ts';
import type { Definition, Invocation } from './command.ts';
import { DATABASE_FLAGS, databaseTargetOf, URL_DETAILS, withClient } from './connection.ts';
import type { Output } from './output.ts';
import { ShellConnection } from './shell/connection.ts';
import { CONSISTENCY_SHAPE, parseConsistency } from './shell/consistency.ts';
import { runDotCommand } from './shell/dot-commands.ts';
import { ROW_FORMATS, type RowFormat } from './shell/format.ts';
import { runInteractive } from './shell/interactive.ts';
import type { Shell } from './shell/runner.ts';
import { runText } from './shell/script.ts';
import { quoted, refuseFlags, UsageError } from './usage.ts';

export const sqlCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    command: {
      type: 'text',
      short: 'c',
      placeholder: 'SQL',
      help: 'Run these statements and exit',
    },
    file: {
      type: 'text',
      short: 'f',
      placeholder: 'FILE',
      help: 'Run the statements in this file and exit',
    },
    consistency: {
      type: 'text',
      placeholder: CONSISTENCY_SHAPE,
      help: 'Read consistency level',
      defaultText: 'linearizable',
    },
    format: { type: 'text', choices: ROW_FORMATS, help: 'Output format', defaultText: 'table' },
    slow: {
      type: 'boolean',
      help: 'Allow long-running writes on a leader that has no worker threads',
    },
    ...DATABASE_FLAGS,
  },
  details: `${URL_DETAILS}

In the shell, .help lists the dot commands. A script from -c, a file or a pipe stops at the first error. As in sqlite3,
each statement commits by itself, so earlier statements remain applied. To apply all or nothing, put the statements
between BEGIN and COMMIT.

Files must be UTF-8, or UTF-16 with a byte-order mark. --json implies --format json.`,
  examples: [
    'quorlite sql',
    'quorlite sql -c "SELECT count(*) FROM users" --format csv',
    'quorlite sql -c "BEGIN; DELETE FROM orders; DELETE FROM users; COMMIT"',
    'quorlite sql -f schema.sql',
    'quorlite sql --database shop',
    'quorlite sql http://10.0.0.1:4001 --token env:TOKEN < schema.sql',
  ],
  run: sql,
};

async function sql(invocation: Invocation): Promise<number> {
  const { flags, output, env, positionals } = invocation;
  if (flags.text('command') !== undefined && flags.text('file') !== undefined) {
    throw new UsageError('-c and -f cannot be combined');
  }
  if (output.json && flags.text('format') !== 'json') refuseFlags(flags, ['format'], 'with --json');
  const script = positionals.find((word) => !URL.canParse(word) && existsSync(word));
  if (script !== undefined) {
    throw new UsageError(
      `${script} is a file, not a URL`,
      `to run it: quorlite sql -f ${quoted(script)}`,
    );
  }
  const target = databaseTargetOf(invocation, positionals);
  const settings = {
    format: output.json ? 'json' : ((flags.text('format') ?? 'table') as RowFormat),
    consistency: parseConsistency(flags.text('consistency') ?? 'linearizable'),
    timer: false,
    slow: flags.on('slow'),
  };
  return withClient(target, async (client) => {
    const limits = deadlineOf(target);
    const connection = new ShellConnection(client, settings, limits);
    const shell: Shell = {
      client,
      connection,
      output,
      settings,
      ...limits,
      tally: null,
      reading: [],
    };
    const text = flags.text('command');
    if (text !== undefined) return runText(shell, text, runDotCommand);
    const file = flags.text('file') ?? null;
    if (file !== null || process.stdin.isTTY !== true)
      return (await import('./import/dump.ts')).runDumpOrScript(shell, file);
    await greet(shell, target.urls, output);
    return runInteractive(shell, env, target.database);
  });
}

/** Also detects an unreachable cluster before the first prompt. */
async function greet(shell: Shell, urls: readonly string[], output: Output): Promise<void> {
  const { leader, members } = await shell.client.cluster.status({ timeoutMs: shell.timeoutMs });
  const who = leader === null ? 'no leader yet' : `node ${leader} leads`;
  const size = members.length === 1 ? '1 member' : `${members.length} members`;
  output.line(`quorlite at ${urls.join(', ')}: ${size}, ${who}. Enter .help for help.`);
}
