/** `quorlite sharing`: shows and stores the sharing definition, previews a user's rows, and tries actions. */

import { readFile } from 'node:fs/promises';
import { pathToFileURL } from 'node:url';
import type { ShareResult } from '../../features/devices/sharing/client/contract.ts';
import { inspectSharing } from '../../features/devices/sharing/client/share.ts';
import { shapeProblems } from '../../features/devices/sharing/definition/shape.ts';
import {
  describeAllow,
  describeArguments,
  describeOwner,
} from '../../features/devices/sharing/describe.ts';
import type { UserPreview } from '../../features/devices/sharing/node/contract.ts';
import type { SharingDefinition } from '../../features/devices/sharing/wire/definition.ts';
import { oneLine } from '../../util/control-characters.ts';
import { decodeText } from '../../util/decode-text.ts';
import { isObject } from '../../wire/json/shape.ts';
import { readJsonValue } from '../../wire/json/values.ts';
import type { Problem } from '../../wire/problem.ts';
import type { SqlValue } from '../../wire/value.ts';
import { type Definition, ExitCode, type Invocation } from './command.ts';
import {
  DATABASE_FLAGS,
  databaseTargetOf,
  type Target,
  URL_DETAILS,
  withClient,
} from './connection.ts';
import { exitCodeOf, reasonOf } from './errors.ts';
import type { Output } from './output.ts';
import { displayValue } from './shell/format.ts';
import { counted } from './shell/tally.ts';
import { createNodeRequest } from './survey/node-request.ts';
import { printTable } from './table.ts';
import { UsageError } from './usage.ts';

/** Values in the JSON encoding of the HTTP API. */
type JsonRows = readonly (readonly unknown[])[];

interface DryRun {
  readonly error?: Problem;
  readonly result?: { readonly columns?: readonly { name: string }[]; readonly rows?: JsonRows };
  readonly changes: readonly { table: string; kind: string; before?: object; after?: object }[];
}

export const sharingCommand: Definition = {
  defaultCommand: 'show',
  commands: [
    {
      name: 'show',
      summary: 'Show the sharing definition and its problems (default)',
      argumentSyntax: '[URL…]',
      flags: DATABASE_FLAGS,
      details: `Exits with code 1 if the definition does not fit the schema. --json includes the SQL of the actions.
${URL_DETAILS}`,
      examples: ['quorlite sharing show'],
      run: show,
    },
    {
      name: 'apply',
      summary: 'Check a sharing definition and store it',
      argumentSyntax: 'FILE [URL…]',
      flags: DATABASE_FLAGS,
      details: `FILE is a .json file, or a module that exports the definition as default or as "sharing". A module is executed.
A lower version than the stored one is ignored.
${URL_DETAILS}`,
      examples: ['quorlite sharing apply sharing.js'],
      run: apply,
    },
    {
      name: 'preview',
      summary: 'Show the groups and rows that a user would receive',
      argumentSyntax: 'USER [URL…]',
      flags: {
        limit: { type: 'integer', help: 'Rows to show per table', defaultText: '100' },
        ...DATABASE_FLAGS,
      },
      details: `USER is the subject of the user's JWT. Requires the admin right.
${URL_DETAILS}`,
      examples: ['quorlite sharing preview ann'],
      run: preview,
    },
    {
      name: 'try',
      summary: 'Show what an action would change, or why it is refused',
      argumentSyntax: 'ACTION [URL…]',
      flags: {
        user: { type: 'text', placeholder: 'USER', help: "Subject of the caller's JWT (required)" },
        args: {
          type: 'text',
          placeholder: 'JSON',
          help: 'Arguments, including group',
          defaultText: '{}',
        },
        ...DATABASE_FLAGS,
      },
      details: `This is a dry run: nothing is applied. Exits with code 1 if the action is refused. Requires the admin right.
${URL_DETAILS}`,
      examples: [`quorlite sharing try tick --user ann --args '{"group":"trip","id":"tent"}'`],
      run: dryRun,
    },
  ],
};

async function show(invocation: Invocation): Promise<number> {
  const { positionals, output } = invocation;
  const found = await withClient(databaseTargetOf(invocation, positionals), (db, { timeoutMs }) =>
    inspectSharing(db, { timeoutMs }),
  );
  output.result(found ?? { definition: null, problems: [], online: {} }, () => {
    if (found === null) return output.line('this database has no sharing definition');
    const { definition, problems, online, warnings } = found;
    if (shapeProblems(definition).length === 0) printDefinition(output, definition);
    printOnline(output, online);
    printWarnings(output, warnings);
    if (problems.length === 0) output.line(output.paint('good', 'no problems'));
    for (const problem of problems)
      output.line(`${output.paint('bad', 'problem')} ${oneLine(problem)}`);
  });
  return found?.problems.length ? ExitCode.failed : ExitCode.ok;
}

function printDefinition(output: Output, definition: SharingDefinition): void {
  const { version, members, tables, actions, cascades, retired } = definition;
  output.line(
    oneLine(
      `version ${version}, with members in ${members.table} (${members.user}, ${members.role})`,
    ),
  );
  printRows(
    output,
    ['table', 'belongs to', 'shared columns'],
    Object.entries(tables).map(([name, table]) => [
      name,
      describeOwner(table),
      table.columns.join(', '),
    ]),
  );
  printRows(
    output,
    ['action', 'allow', 'arguments', 'reads', 'unfenced'],
    Object.entries(actions).map(([name, action]) => [
      name,
      describeAllow(action),
      describeArguments(action),
      action.reads?.join(', ') ?? '',
      action.unfenced?.join(', ') ?? '',
    ]),
  );
  output.line();
  if (cascades?.length) output.line(oneLine(`cascades: ${cascades.join(', ')}`));
  if (retired?.length) output.line(oneLine(`retired: ${retired.join(', ')}`));
}

function printOnline(output: Output, online: ShareResult['online']): void {
  for (const [name, reason] of Object.entries(online))
    output.line(oneLine(`${name} needs a connection: ${reason}`));
}

function printWarnings(output: Output, warnings: readonly string[] = []): void {
  for (const warning of warnings)
    output.line(`${output.paint('warn', 'warning')} ${oneLine(warning)}`);
}

async function apply(invocation: Invocation): Promise<void> {
  const { output } = invocation;
  const [file, target] = argumentAndTarget(invocation, 'FILE');
  const definition = await readDefinition(file);
  const result = await withClient(target, (db, { timeoutMs, waitForLongWrites }) =>
    db.share(definition, waitForLongWrites ? {} : { timeoutMs }),
  );
  output.result(result, () => {
    const { version, changed, online, warnings } = result;
    output.line(
      changed
        ? `stored version ${version}`
        : `nothing changed: version ${version} is already stored`,
    );
    printOnline(output, online);
    printWarnings(output, warnings);
  });
}

async function readDefinition(file: string): Promise<SharingDefinition> {
  let found: unknown;
  try {
    if (/\.json$/i.test(file)) found = JSON.parse(decodeText(await readFile(file), file));
    else {
      const module = await import(pathToFileURL(file).href);
      found = module.sharing ?? module.default;
    }
  } catch (error) {
    const isUnknownType = (error as NodeJS.ErrnoException).code === 'ERR_UNKNOWN_FILE_EXTENSION';
    throw new UsageError(
      `${file} cannot be loaded: ${reasonOf(error)}`,
      isUnknownType ? 'use a .json, .js or .ts file' : undefined,
    );
  }
  if (isObject(found)) return found as unknown as SharingDefinition;
  throw new UsageError(
    `${file} has no sharing definition`,
    'a module must export it as default or as "sharing"',
  );
}

async function preview(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const [user, target] = argumentAndTarget(invocation, 'USER');
  const found = await post<UserPreview>(target, 'preview', { user, limit: flags.integer('limit') });
  output.result(found, () => {
    const { index, groups, unlisted, tables } = found;
    const memberships = groups.filter(({ kind }) => kind === 'group').length + unlisted;
    output.line(`${oneLine(user)} is in ${counted(memberships, 'group')} at log index ${index}`);
    printRows(
      output,
      ['kind', 'key', 'roles', 'rows', 'bytes', 'sent'],
      groups.map(({ kind, key, roles, rows, bytes, omitted }) => [
        kind,
        key ?? '',
        roles.join(', '),
        rows,
        bytes,
        omitted ? "no: over a device's limits" : 'yes',
      ]),
    );
    if (unlisted > 0) output.line(`not sent or listed: ${counted(unlisted, 'group')}`);
    for (const { name, columns, count, rows } of tables) {
      const shown = rows.length < count ? ` (${rows.length} shown)` : '';
      output.line();
      output.line(`${output.paint('accent', oneLine(name))}: ${counted(count, 'row')}${shown}`);
      printRows(output, columns, rows);
    }
  });
}

async function dryRun(invocation: Invocation): Promise<number> {
  const { flags, output } = invocation;
  const [action, target] = argumentAndTarget(invocation, 'ACTION');
  const user = flags.text('user');
  if (user === undefined) throw new UsageError('--user is missing');
  const args = parseArguments(flags.text('args') ?? '{}');
  const tried = await post<DryRun>(target, 'dry-run', { user, action, args });
  const { error, result, changes } = tried;
  output.result(tried, () => {
    if (error) {
      const where = error.statement === undefined ? '' : ` in run[${error.statement}]`;
      output.line(
        `${output.paint('bad', 'refused')} ${error.code}${where}: ${oneLine(error.detail)}`,
      );
      if (error.hint) output.line(`  ${oneLine(error.hint)}`);
    } else output.line(`${output.paint('good', 'allowed')}; this dry run applied nothing`);
    printRows(
      output,
      ['change', 'table', 'before', 'after'],
      changes.map(({ kind, table, before, after }) => [
        kind,
        table,
        JSON.stringify(before) ?? '',
        JSON.stringify(after) ?? '',
      ]),
    );
    printRows(output, result?.columns?.map(({ name }) => name) ?? [], result?.rows ?? []);
  });
  return error ? ExitCode.failed : ExitCode.ok;
}

function parseArguments(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch (error) {
    throw new UsageError(`--args is not JSON: ${reasonOf(error)}`);
  }
}

function argumentAndTarget(invocation: Invocation, name: string): [string, Target] {
  const [first, ...urls] = invocation.positionals;
  // A subject can be a URL, but then the node's URL must follow.
  const isMissing = first === undefined || (urls.length === 0 && /^https?:\/\//.test(first));
  if (isMissing) throw new UsageError(`${name} is missing`);
  return [first, databaseTargetOf(invocation, urls)];
}

/** Sends the request to the first node that is available. */
async function post<T>(target: Target, route: string, body: object): Promise<T> {
  const request = await createNodeRequest(target);
  let failure: unknown;
  for (const url of target.urls) {
    try {
      return JSON.parse(await request(url, `/v1/sharing/${route}`, 'POST', body));
    } catch (error) {
      if (exitCodeOf(error) !== ExitCode.noQuorum) throw error;
      failure = error;
    }
  }
  throw failure;
}

/** Prints nothing without rows. Each row stays on one line, whatever users have written. */
function printRows(output: Output, columns: readonly string[], rows: JsonRows): void {
  if (rows.length === 0) return;
  output.line();
  printTable(
    output,
    columns.map(oneLine),
    rows.map((row) => row.map(cellOf)),
  );
}

function cellOf(json: unknown): string {
  if (isObject(json) && '$real' in json) return oneLine(String(json['$real']));
  return displayValue((isObject(json) ? readJsonValue(json, [], false) : json) as SqlValue);
}
