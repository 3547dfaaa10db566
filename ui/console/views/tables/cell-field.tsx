/**
 * The value and type of one column in the row editor. Typing over NULL or a default selects the
 * column's preferred type.
 */
import type { JSX } from 'preact';
import { bytes } from '../../../kit/format.ts';
import { type Cell, preferredKind, validationError, withLineEndsOf } from '../../logic/cells.ts';
import type { SchemaColumn } from '../../state/schema.ts';

const KINDS = ['text', 'integer', 'real', 'blob', 'null'] as const;

export function CellField(props: {
  readonly column: SchemaColumn;
  readonly stored: Cell;
  readonly cell: Cell;
  readonly set: (cell: Cell) => void;
}): JSX.Element {
  const { column, stored, cell, set } = props;
  const fault = validationError(cell);

  function type(text: string): void {
    const kind = hasText(cell.kind) ? cell.kind : (preferredKind(column.type) ?? 'text');
    set({ kind, text: withLineEndsOf(stored.text, text) });
  }
  function choose(kind: Cell['kind']): void {
    if (kind === stored.kind && cell.text === '') set(stored);
    else set({ kind, text: hasText(kind) ? cell.text : '' });
  }

  return (
    <div class="cell-field">
      <span>
        <span class="mono">{column.name}</span>
        <span class="soft whole-type">{column.type.toLowerCase()}</span>
      </span>
      <textarea
        class="field growing"
        rows={1}
        aria-label={`Value of ${column.name}`}
        aria-invalid={fault !== ''}
        placeholder={placeholderOf(column, cell)}
        spellcheck={false}
        autocapitalize="off"
        value={cell.text.replace(/\r\n?/g, '\n')}
        onInput={(event) => type(event.currentTarget.value)}
      />
      <select
        class="field"
        aria-label={`Type of ${column.name}`}
        value={cell.kind}
        onChange={(event) => choose(event.currentTarget.value as Cell['kind'])}
      >
        {stored.kind === 'default' && <option value="default">default</option>}
        {KINDS.map((kind) => (
          <option key={kind} value={kind} disabled={kind === 'null' && column.required}>
            {kind === 'null' ? 'NULL' : kind}
          </option>
        ))}
      </select>
      {fault !== '' && (
        <p class="doubt-text" role="status">
          {fault}
        </p>
      )}
    </div>
  );
}

function hasText(kind: Cell['kind']): boolean {
  return kind !== 'null' && kind !== 'default';
}

function placeholderOf(
  { fallback, key, required }: SchemaColumn,
  { kind, longBytes }: Cell,
): string {
  if (longBytes) return `${bytes(longBytes)}, unchanged unless you type`;
  if (kind === 'default') return fallback ?? (key > 0 ? 'key' : required ? 'required' : 'NULL');
  return { null: 'NULL', text: 'empty string', blob: 'empty blob', integer: '', real: '' }[kind];
}
