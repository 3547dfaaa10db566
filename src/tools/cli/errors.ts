/** Prints the error of a failed command and maps it to an exit code. */
import { type ErrorCode, QuorliteError } from '../../util/error.ts';
import { ExitCode } from './command.ts';
import type { Output } from './output.ts';
import { UsageError } from './usage.ts';

const HINTS: { readonly [code in ErrorCode]?: string } = {
  NO_QUORUM:
    'a majority of the voters must be running and connected: check with quorlite cluster status',
  FORBIDDEN: 'the token lacks the permission for this operation',
  OVERLOADED: 'the node has reached a queue limit: retry with fewer concurrent requests',
  SQL_TIMEOUT:
    'check the statement for endless recursion or a missing index, or run it in smaller pieces',
  RESULT_TOO_LARGE: 'select fewer rows (LIMIT), or stream them',
  SHUTTING_DOWN: 'the node is stopping: try another one',
};

/** Hints that override an error's own, which is written for API users. */
const OVERRIDING_HINTS: { readonly [code in ErrorCode]?: string } = {
  UNAUTHENTICATED: 'pass the API secret or a token with --token or QUORLITE_TOKEN',
};

const UNAVAILABLE: readonly ErrorCode[] = [
  'NO_QUORUM',
  'NOT_LEADER',
  'LEADER_CHANGED',
  'NOT_READY',
];

/** 2 for usage errors, 3 for no quorum or leader, 4 for an unknown outcome, otherwise 1. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof UsageError) return ExitCode.usage;
  if (!(error instanceof QuorliteError)) return ExitCode.failed;
  if (error.code === 'CONFIG_INVALID') return ExitCode.usage;
  if (error.outcome === 'unknown' && error.code !== 'CORRUPT') return ExitCode.unknown;
  return UNAVAILABLE.includes(error.code) ? ExitCode.noQuorum : ExitCode.failed;
}

export interface ScriptLocation {
  readonly file: string;
  /** 1-based. */
  readonly line: number;
}

/** Prints code, location, message and hint on stderr, and the stack trace with `--debug`. */
export function printError(
  error: unknown,
  output: Output,
  location: ScriptLocation | null = null,
): void {
  if (output.json) {
    output.note(JSON.stringify({ error: { ...describeError(error), ...location } }));
  } else {
    const where = location === null ? '' : `${location.file}:${location.line}: `;
    for (const line of explain(error, output, where)) output.note(line);
  }
  if (output.debug && error instanceof Error) {
    for (let e: unknown = error; e instanceof Error; e = e.cause) output.note(e.stack ?? String(e));
  }
}

/** The JSON form of an error. */
export function describeError(error: unknown): { readonly [name: string]: unknown } {
  if (error instanceof QuorliteError) {
    const { code, message, outcome, retryable, statement, offset, leader } = error;
    return {
      code,
      message,
      outcome,
      retryable,
      sqliteCode: error.sqliteCode,
      sqliteErrno: error.sqliteErrno,
      constraint: error.constraint,
      statement,
      offset,
      leader,
      hint: hintOf(error),
    };
  }
  if (error instanceof UsageError) {
    return { code: 'BAD_REQUEST', message: error.message, hint: error.hint };
  }
  return { code: 'CORRUPT', message: reasonOf(error) };
}

function explain(error: unknown, output: Output, where: string): string[] {
  const label = output.paintNote('bad', 'error');
  if (error instanceof UsageError) {
    return [`${label} ${where}${error.message}`, ...indent(error.hint)];
  }
  if (!(error instanceof QuorliteError)) {
    return [`${label} ${where}${reasonOf(error)}`, ...indent('run again with --debug for details')];
  }
  const sqlite = error.sqliteCode === undefined ? '' : ` (${error.sqliteCode})`;
  const lines = [`${label} ${error.code}: ${where}${error.message}${sqlite}`];
  if (error.outcome === 'unknown' && error.code !== 'CORRUPT') {
    lines.push(...indent('the write may or may not have been applied'));
  }
  // If a statement failed, `applied` refers only to the earlier migrations, which the hint lists.
  const hasFailedSql = error.statement !== undefined || error.code.startsWith('SQL_');
  if (error.outcome === 'applied' && !hasFailedSql) lines.push(...indent('the write was applied'));
  lines.push(...indent(hintOf(error)));
  return lines;
}

function hintOf({ code, hint }: QuorliteError): string | undefined {
  // The node has no API secret, so another token would not help.
  if (code === 'UNAUTHENTICATED' && hint?.startsWith('omit the token')) {
    return 'if the node or Worker should have QUORLITE_SECRET_API, it did not receive it; otherwise omit --token, and unset QUORLITE_TOKEN and QUORLITE_SECRET_API for this command';
  }
  return (
    OVERRIDING_HINTS[code] ??
    hint?.replace('`slow: true`', '--slow (.slow on in the shell)') ??
    HINTS[code]
  );
}

function indent(text: string | undefined): string[] {
  return text === undefined ? [] : [`  ${text}`];
}

export function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
