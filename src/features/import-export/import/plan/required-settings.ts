/** Computes the cluster settings that an input exceeds, and the values that it needs. */

import type { ImportLimit } from '../../../../client/import-contract.ts';
import { RAISED_PATTERN_BYTES } from '../../../../state-machine/settings/settings.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { utf8Length } from '../../../../util/utf8-length.ts';
import type { Plan } from './plan.ts';
import type { Tally } from './survey.ts';

const PAGE_BYTES = 4096;
/** Allowance for the growth of a statement or row on its way into the database. */
const SLACK_BYTES = 256;
/** Upper bound on an entry's size apart from its largest row. */
const ENTRY_SLACK_BYTES = 32 * 1024;
/** Factor by which indexes and partly filled pages may multiply the size of the rows. */
const GROWTH = 3;

export interface ClusterCapacity {
  readonly settings: { readonly [name: string]: number };
  readonly usedPages: number;
}

/** `placeOf` formats a line or row number of the input. */
export function limitsOf(
  plan: Plan,
  { settings, usedPages }: ClusterCapacity,
  placeOf: (line: number) => string,
): ImportLimit[] {
  const { longestStatement, longestPattern } = plan.survey;
  const tallies = [...plan.survey.tallies.values()].filter(({ name }) => plan.takesTable(name));
  const limits: ImportLimit[] = [];
  function want(setting: string, least: number, why: string, better: number = least): void {
    const is = settings[setting]!;
    if (least > is) limits.push({ setting, is, needs: 2 ** Math.ceil(Math.log2(better)), why });
  }

  const widest = tallies.reduce<Tally | null>(
    (most, one) => (one.largest.bytes > (most?.largest.bytes ?? 0) ? one : most),
    null,
  );
  const rowBytes = widest?.largest.bytes ?? 0;
  const row = `${placeOf(widest?.largest.line ?? 0)}: a row of table ${widest?.name} has ${rowBytes} bytes`;
  const statement = `${placeOf(longestStatement.line)}: a statement has ${longestStatement.bytes} bytes`;
  const largest = Math.max(rowBytes, longestStatement.bytes) + SLACK_BYTES;
  const why = rowBytes > longestStatement.bytes ? row : statement;
  const schemaBytes = plan.schema.reduce((sum, { sql }) => sum + utf8Length(sql) + 8, 0);
  const pages = Math.ceil(tallies.reduce((sum, { bytes }) => sum + bytes, 0) / PAGE_BYTES);

  want('valueBytes', largest, why);
  want('sqlBytes', longestStatement.bytes + SLACK_BYTES, statement);
  want(
    'patternBytes',
    // No setting admits a longer pattern. It fails only a statement that evaluates it.
    Math.min(longestPattern.bytes, RAISED_PATTERN_BYTES),
    `${placeOf(longestPattern.line)}: a LIKE or GLOB pattern has ${longestPattern.bytes} bytes`,
  );
  want(
    'entryBytes',
    Math.max(largest, schemaBytes) + ENTRY_SLACK_BYTES,
    largest > schemaBytes ? why : `the schema has ${schemaBytes} bytes`,
  );
  want(
    'maxPageCount',
    usedPages + pages,
    `the rows need about ${pages} pages without their indexes, and ${usedPages} are in use`,
    usedPages + GROWTH * pages,
  );
  return limits;
}

export function doesNotFit(limits: readonly ImportLimit[]): QuorliteError {
  const reasons = limits.map(({ setting, is, why }) => `${why}, but ${setting} is ${is}`);
  const wanted = limits.map(({ setting, needs }) => `${setting}=${needs}`);
  const isSize = limits.some(({ setting }) => setting === 'maxPageCount');
  const own = isSize ? '. If the database has a limit maxBytes, raise that instead' : '';
  return new QuorliteError('TRANSACTION_TOO_LARGE', reasons.join('; '), {
    hint: `the input needs the cluster settings ${wanted.join(' ')}; \`raiseLimits\` sets them${own}`,
  });
}

export function exceedsMaxBytes({ why, is, needs }: ImportLimit): QuorliteError {
  return new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `${why}, but the limit maxBytes of the database allows ${is}`,
    {
      hint: `nothing was imported; raise maxBytes of this database to ${needs * PAGE_BYTES}`,
    },
  );
}
