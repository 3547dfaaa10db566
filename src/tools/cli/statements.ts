/** `quorlite statements`: lists and cancels the running statements of a cluster. */

import type { RunningStatement } from '../../node/statements-contract.ts';
import { oneLine } from '../../util/control-characters.ts';
import { MAIN } from '../../wire/databases.ts';
import type { Definition, Invocation } from './command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS, withClient } from './connection.ts';
import { printTable, rightAligned } from './table.ts';
import { UsageError } from './usage.ts';

const COLUMNS = [
  'id',
  ...rightAligned('node'),
  'kind',
  'state',
  'token',
  ...rightAligned('age', 'budget used', 'writers waiting'),
  'sql',
];

export const statementsCommand: Definition = {
  defaultCommand: 'list',
  commands: [
    {
      name: 'list',
      summary: 'List the long reads, streams, transactions and long writes of all nodes (default)',
      argumentSyntax: '[URL…]',
      flags: CONNECTION_FLAGS,
      details: URL_DETAILS,
      examples: ['quorlite statements list'],
      run: list,
    },
    {
      name: 'cancel',
      summary: 'Cancel a statement, or roll back a transaction',
      argumentSyntax: 'ID [URL…]',
      flags: CONNECTION_FLAGS,
      details: `Nothing of the statement is applied, and its caller gets an error that says so. A write that is already committed
cannot be cancelled. ${URL_DETAILS}`,
      examples: ['quorlite statements cancel 2-9f3a1c07'],
      run: cancel,
    },
  ],
};

async function list(invocation: Invocation): Promise<void> {
  const { positionals, output } = invocation;
  const found = await withClient(targetOf(invocation, positionals), (db, { timeoutMs }) =>
    db.statements.list({ timeoutMs }),
  );
  output.result(found, () => {
    const { statements, missing } = found;
    const none = `no long statements are running${missing.length > 0 ? ' on the other nodes' : ''}`;
    for (const { node, reason } of missing)
      output.note(`The list is incomplete for node ${node}: ${oneLine(reason)}.`);
    const columns = [...COLUMNS];
    const rows = statements.map(cellsOf);
    if (statements.some(({ database }) => database !== undefined)) {
      columns.splice(2, 0, 'database');
      for (const [i, row] of rows.entries()) row.splice(2, 0, statements[i]!.database ?? MAIN);
    }
    printTable(output, columns, rows, none);
  });
}

async function cancel(invocation: Invocation): Promise<void> {
  const { positionals, output } = invocation;
  const [id, ...urls] = positionals;
  if (id === undefined || id.includes('://')) throw new UsageError('ID is missing');
  const statement = await withClient(targetOf(invocation, urls), (db, { timeoutMs }) =>
    db.statements.cancel(id, { timeoutMs }),
  );
  output.result(statement, () => {
    const { kind, ageMs } = statement;
    output.line(`cancelled ${kind} ${id} after ${seconds(ageMs)}: ${oneLine(textOf(statement))}`);
  });
}

function cellsOf(statement: RunningStatement): string[] {
  const { id, node, kind, mode, state, token, ageMs, progress, waitingWriters } = statement;
  const used = progress ? `${Math.floor((100 * progress.steps) / progress.maxSteps)}%` : '-';
  const cells = [
    id,
    node,
    mode ? `${kind} (${mode})` : kind,
    state,
    token ?? '-',
    seconds(ageMs),
    used,
    waitingWriters ?? '-',
  ];
  return [...cells, textOf(statement)].map((cell) => oneLine(String(cell)));
}

function textOf({ sql, migration, phase }: RunningStatement): string {
  if (phase !== undefined) return `${sql} ${phase}`;
  if (migration === undefined) return sql;
  const { name, statement, statements } = migration;
  if (statement === undefined) return `migration ${name}`;
  return `migration ${name}, statement ${statement} of ${statements}: ${sql}`;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
