/**
 * How rows look in the tables of console and demo: how many are drawn at first, numbers to the right, long values cut
 * to a line, NULL told from texts.
 */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { cellText, type JsonValue, kindOf } from './values.ts';

/** Rows drawn at first, and more each time somebody asks. */
const ROWS = 200;

/** What is shown. */
export interface RowsTableProps {
  /** Name for screen readers. */
  readonly label: string;
  readonly columns: readonly string[];
  readonly rows: readonly (readonly JsonValue[])[];
  /** What stands in the head of a column, if not its name. */
  readonly head?: (column: string, position: number) => ComponentChildren;
  /** How a column is sorted, for screen readers. */
  readonly sorted?: (column: string) => 'ascending' | 'descending' | undefined;
  /** Somebody wants to see a row whole. */
  readonly open?: (row: number) => void;
}

/** The table. */
export function RowsTable(props: RowsTableProps): JSX.Element {
  const { label, columns, rows, head, sorted, open } = props;
  const [drawn, setDrawn] = useState(ROWS);
  const numeric = columns.map((_, column) => isNumeric(rows, column));
  const left = rows.length - drawn;
  return (
    <div class="grid-box" role="region" aria-label={label} tabIndex={0}>
      <table class="grid mono">
        <thead>
          <tr>
            {open && (
              <th scope="col">
                <span class="hidden">Row details</span>
              </th>
            )}
            {columns.map((name, column) => (
              <th
                key={String(column)}
                scope="col"
                class={numeric[column] ? 'number' : ''}
                aria-sort={sorted?.(name)}
              >
                {head?.(name, column) ?? name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, drawn).map((row, i) => (
            <tr key={String(i)}>
              {open && (
                <td>
                  <button
                    type="button"
                    class="row-number"
                    aria-label={`Open row ${i + 1}`}
                    onClick={() => open(i)}
                  >
                    {i + 1}
                  </button>
                </td>
              )}
              {row.map((value, column) => (
                <Cell key={String(column)} value={value} numeric={numeric[column]!} />
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {left > 0 && (
        <button type="button" class="button plain" onClick={() => setDrawn(drawn + 5 * ROWS)}>
          Show more ({left} remaining)
        </button>
      )}
    </div>
  );
}

function Cell(props: { readonly value: JsonValue; readonly numeric: boolean }): JSX.Element {
  const { value, numeric } = props;
  const kind = kindOf(value);
  const { text, cut } = cellText(value);
  const style = kind === 'null' ? 'none' : kind === 'blob' ? 'bytes' : numeric ? 'number' : '';
  return (
    <td
      class={numeric && kind === 'null' ? 'none number' : style}
      title={cut ? 'Truncated. Open the row to see the full value' : undefined}
    >
      {text}
    </td>
  );
}

/** Whether a column holds numbers and nothing else, judged by its first rows. */
function isNumeric(rows: readonly (readonly JsonValue[])[], column: number): boolean {
  let found = false;
  for (const row of rows.slice(0, 100)) {
    const kind = kindOf(row[column] ?? null);
    if (kind === 'text' || kind === 'blob') return false;
    if (kind !== 'null') found = true;
  }
  return found;
}
