/** The `notes` table. It is append-only, so that acknowledged rows can be verified. */
import type { Client } from '../../../src/client/contract.ts';
import type { SqlValue } from '../../../src/wire/value.ts';
import type { AcknowledgedRows, NoteView } from './protocol.ts';

const TIMEOUT_MS = 10_000;
const NEWEST = 12;

const SCHEMA = `
CREATE TABLE IF NOT EXISTS notes (
  id INTEGER PRIMARY KEY,
  text TEXT NOT NULL,
  tab TEXT NOT NULL,
  writer TEXT NOT NULL,
  number INTEGER NOT NULL,
  at TEXT NOT NULL DEFAULT CURRENT_TIMESTAMP,
  UNIQUE (writer, number)
);
CREATE TRIGGER IF NOT EXISTS notes_stay BEFORE DELETE ON notes
BEGIN SELECT RAISE(ABORT, 'the demo does not allow deleting from notes'); END;
CREATE TRIGGER IF NOT EXISTS notes_stand BEFORE UPDATE ON notes
BEGIN SELECT RAISE(ABORT, 'the demo does not allow updating notes'); END;`;

export async function createNotes(client: Client): Promise<void> {
  const found = await client.queryRaw(
    "SELECT 1 FROM sqlite_schema WHERE name = 'notes_stand'",
    [],
    {
      consistency: 'stale',
    },
  );
  if (found.rows.length === 0) await client.batch(SCHEMA, { timeoutMs: TIMEOUT_MS });
}

/** Resolves with the log index once the row is committed. */
export async function writeNote(
  client: Client,
  row: {
    readonly text: string;
    readonly tab: string;
    readonly writer: string;
    readonly number: number;
  },
): Promise<number> {
  const { text, tab, writer, number } = row;
  const sql = 'INSERT INTO notes (text, tab, writer, number) VALUES (?, ?, ?, ?)';
  const { index } = await client.execute(sql, [text, tab, writer, number], {
    timeoutMs: TIMEOUT_MS,
  });
  return index;
}

/** Returns the newest rows and the total count. */
export async function readNotes(client: Client): Promise<{ notes: NoteView[]; noteCount: number }> {
  const options = { consistency: 'stale', timeoutMs: TIMEOUT_MS } as const;
  const { rows } = await client.queryRaw(
    `SELECT id, text, tab, writer, number, (SELECT count(*) FROM notes) FROM notes ORDER BY id DESC LIMIT ${NEWEST}`,
    [],
    options,
  );
  const notes = rows.map(([id, text, tab, writer, number]) => ({
    id: Number(id),
    text: String(text),
    tab: String(tab),
    writer: String(writer),
    number: Number(number),
  }));
  return { notes, noteCount: Number(rows[0]?.[5] ?? 0) };
}

/** Counts the acknowledged rows that are present, reading at `index` or later. */
export async function countAcknowledged(
  client: Client,
  promised: readonly AcknowledgedRows[],
  index: number,
): Promise<{ readonly kept: number; readonly index: number }> {
  const wanted = promised.flatMap(({ writer, ranges }) =>
    ranges.map(([from, to]): SqlValue[] => [writer, from, to]),
  );
  let kept = 0;
  let seen = index;
  for (let i = 0; i < wanted.length; i += 100) {
    const some = wanted.slice(i, i + 100);
    const where = some.map(() => '(writer = ? AND number BETWEEN ? AND ?)').join(' OR ');
    const result = await client.queryRaw(`SELECT count(*) FROM notes WHERE ${where}`, some.flat(), {
      consistency: 'session',
      minIndex: index,
      timeoutMs: TIMEOUT_MS,
    });
    kept += Number(result.rows[0]![0]);
    seen = Math.max(seen, result.index);
  }
  return { kept, index: seen };
}

/** Column names by table, for the editor's completion. */
export async function readSchema(client: Client): Promise<Record<string, string[]>> {
  const { rows } = await client.queryRaw(
    `SELECT t.name, c.name FROM sqlite_schema t JOIN pragma_table_xinfo(t.name) c
     WHERE t.type IN ('table', 'view') AND c.hidden <> 1 ORDER BY t.rowid, c.cid`,
    [],
    { consistency: 'stale', timeoutMs: TIMEOUT_MS },
  );
  const tables: Record<string, string[]> = {};
  for (const [table, column] of rows) (tables[String(table)] ??= []).push(String(column));
  return tables;
}
