/** The result table of the console and the demo. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { cellText, type JsonValue, kindOf } from './values.ts';

/** Rows rendered initially. */
const ROWS = 200;

export interface RowsTableProps {
  /** The accessible name. */
  readonly label: string;
  readonly columns: readonly string[];
  /** The declared types of the columns. */
  readonly types?: readonly string[];
  readonly rows: readonly (readonly JsonValue[])[];
  /** Renders a column header. Defaults to the column name. */
  readonly head?: (column: string, position: number) => ComponentChildren;
  /** The column's `aria-sort` value. */
  readonly sorted?: (column: string) => 'ascending' | 'descending' | undefined;
  /** Called when the user opens a row. */
  readonly open?: (row: number) => void;
}

export function RowsTable(props: RowsTableProps): JSX.Element {
  const { label, columns, types, rows, head, sorted, open } = props;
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
                <Cell
                  key={String(column)}
                  value={value}
                  type={types?.[column]}
                  numeric={numeric[column]!}
                />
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

function Cell(props: {
  readonly value: JsonValue;
  readonly type: string | undefined;
  readonly numeric: boolean;
}): JSX.Element {
  const { value, type, numeric } = props;
  const kind = kindOf(value);
  const { text, cut } = cellText(value, type);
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

/** Judged by the first 100 rows. */
function isNumeric(rows: readonly (readonly JsonValue[])[], column: number): boolean {
  let found = false;
  for (const row of rows.slice(0, 100)) {
    const kind = kindOf(row[column] ?? null);
    if (kind === 'text' || kind === 'blob') return false;
    if (kind !== 'null') found = true;
  }
  return found;
}
