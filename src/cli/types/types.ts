/** `quorlite types`: generates TypeScript types from a cluster's schema. */
import { writeFile } from 'node:fs/promises';
import type { Client } from '../../client/contract.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Command, Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS, withClient } from '../connection.ts';
import type { Output } from '../output.ts';
import { UsageError } from '../usage.ts';
import { declarations, key, type TableColumn } from './declarations.ts';

const TABLES = `
  SELECT name FROM pragma_table_list
  WHERE schema = 'main' AND type <> 'shadow' AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'quorlite_*' ORDER BY name`;
/** A primary key without an index of its own is the rowid, and never NULL. */
const COLUMNS = `
  SELECT ?1 AS "table", name, type,
    "notnull" OR (pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')) AS required
  FROM pragma_table_xinfo(?1) WHERE hidden <> 1 ORDER BY cid`;

export const typesCommand: Command = {
  name: 'types',
  summary: 'Generate TypeScript types for tables and views',
  words: '[URL…]',
  maxWords: 100,
  flags: {
    ...CONNECTION_FLAGS,
    out: { type: 'text', shape: 'FILE', help: 'Write to this file instead of standard output' },
    decode: { type: 'boolean', help: 'Generate row types for a client with decode: true' },
    bigint: { type: 'boolean', help: "Generate row types for a client with integers: 'bigint'" },
  },
  details: URL_DETAILS,
  examples: ['quorlite types --decode --out src/tables.ts'],
  run: types,
};

async function types(invocation: Invocation): Promise<undefined> {
  const { flags, words, output } = invocation;
  const target = targetOf(invocation, words);
  const columns = await withClient(target, (db) => readColumns(db, target.timeoutMs, output));
  const source = declarations(columns, { decode: flags.on('decode'), bigint: flags.on('bigint') });
  const file = flags.text('out');
  if (file === undefined) {
    output.result({ source }, () => output.line(source));
    return;
  }
  await writeFile(file, `${source}\n`).catch((error: Error) => {
    throw new UsageError(
      `cannot write the types: ${error.message}`,
      'choose another file with --out',
    );
  });
  output.result({ file }, () => output.line(`wrote ${file}`));
}

async function readColumns(db: Client, timeoutMs: number, output: Output): Promise<TableColumn[]> {
  const columns: TableColumn[] = [];
  for (const table of await db.queryColumn<string>(TABLES, [], { timeoutMs })) {
    try {
      columns.push(...(await db.query<TableColumn>(COLUMNS, [table], { timeoutMs })));
    } catch (error) {
      if (!(error instanceof QuorliteError && error.code === 'SQL_ERROR')) throw error;
      output.note(
        `skipped ${key(table)}, which cannot be read: run a SELECT on it to see the error`,
      );
    }
  }
  return columns;
}
