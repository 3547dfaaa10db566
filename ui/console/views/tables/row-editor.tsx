/**
 * The dialog that adds, edits or deletes a row: reread it, edit it, then review the statement.
 * Edits survive a conflict.
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Dialog } from '../../../kit/dialog.tsx';
import { bytes } from '../../../kit/format.ts';
import { cellText, type JsonValue } from '../../../kit/values.ts';
import type { Problem, QueryResponse, TxnResponse } from '../../logic/api-types.ts';
import {
  type Cell,
  isSameCell,
  looksLike,
  parameterOf,
  validationError,
} from '../../logic/cells.ts';
import type { Position } from '../../logic/keyset.ts';
import {
  deleteRow,
  type EditedTable,
  type Edits,
  insertRow,
  rowIn,
  type StoredRow,
  selectRow,
  updateRow,
} from '../../logic/row-changes.ts';
import { type Statement, withParameters } from '../../logic/statement.ts';
import { pagedTable, type SchemaTable } from '../../state/schema.ts';
import { problemIn, send } from '../../state/session.ts';
import { ProblemNote } from '../problem.tsx';
import { CellField } from './cell-field.tsx';
import { Review } from './review.tsx';

export type RowChange =
  | { readonly verb: 'Add' }
  | {
      readonly verb: 'Edit' | 'Delete';
      readonly key: Position;
      readonly seen: readonly JsonValue[];
    };

const DEFAULT: Cell = { kind: 'default', text: '' };
const GONE =
  'This row no longer exists: another client deleted it or changed its key. Nothing was written.';
const IGNORED = 'Nothing was written: a trigger or a conflict clause may have ignored the change.';

/** `close` receives the response if a write was made. */
export function RowEditor(props: {
  readonly table: SchemaTable;
  readonly change: RowChange;
  readonly close: (written?: TxnResponse) => void;
}): JSX.Element {
  const { change, close } = props;
  const columns = props.table.columns.filter(({ generated }) => !generated);
  const table: EditedTable = { ...props.table, columns, key: pagedTable(props.table).key };
  const [row, setRow] = useState<StoredRow | null>(null);
  const [edits, setEdits] = useState<Edits>(new Map());
  const [step, setStep] = useState<'reading' | 'form' | 'review' | 'gone'>(
    change.verb === 'Add' ? 'form' : 'reading',
  );
  const [note, setNote] = useState('');
  const [problem, setProblem] = useState<Problem | null>(null);
  const deletes = change.verb === 'Delete';
  const statement = statementOf(table, row, deletes ? null : edits);
  useEffect(() => void read(), []);

  async function read(): Promise<void> {
    if (change.verb === 'Add') return;
    setStep('reading');
    setProblem(null);
    try {
      const { rows } = await send<QueryResponse>(
        'v1/query',
        withParameters(selectRow(table, change.key)),
      );
      const now = rowIn(rows, change.key);
      const seen = change.seen.filter((_, i) => !props.table.columns[i]!.generated);
      if (now === null) setNote(GONE);
      else if (row === null)
        setNote(describeConflict(table, now, (cell, i) => looksLike(cell, seen[i]!)));
      else
        setNote(
          describeConflict(table, now, (cell, i) => isSameCell(cell, row.cells[i]!)) || IGNORED,
        );
      setRow(now ?? row);
      setStep(now === null ? 'gone' : deletes ? 'review' : 'form');
    } catch (error) {
      setProblem(problemIn(error));
    }
  }
  function missed(): void {
    if (row !== null) return void read();
    setNote(IGNORED);
    setStep('form');
  }
  function edit(column: number, cell: Cell): void {
    const next = new Map(edits).set(column, cell);
    // A cell that was reverted to its stored value must not be written after a conflict.
    if (row && isSameCell(cell, row.cells[column]!)) next.delete(column);
    setEdits(next);
  }

  return (
    <Dialog title={`${change.verb} a row in ${table.name}`} close={() => close()} wide holdsWork>
      {note !== '' && (
        <p class="notice-box doubt conflict" role="alert">
          {note}
        </p>
      )}
      {problem && (
        <ProblemNote problem={problem}>
          <p>
            <button type="button" class="link" onClick={() => void read()}>
              Reload the row
            </button>
          </p>
        </ProblemNote>
      )}
      {step === 'reading' && !problem && <p class="soft">loading…</p>}
      {(step === 'form' || (step === 'gone' && edits.size > 0)) && (
        <>
          <div>
            {columns.map((column, i) => {
              const stored = row?.cells[i] ?? DEFAULT;
              return (
                <CellField
                  key={column.name}
                  column={column}
                  stored={stored}
                  cell={edits.get(i) ?? stored}
                  set={(cell) => edit(i, cell)}
                />
              );
            })}
          </div>
          <div class="dialog-foot">
            <button type="button" class="button" onClick={() => close()}>
              Cancel
            </button>
            <button
              type="button"
              class="button primary"
              disabled={statement === null || step === 'gone'}
              onClick={() => setStep('review')}
            >
              Show statement
            </button>
          </div>
        </>
      )}
      {step === 'review' && statement !== null && (
        <Review
          statement={statement}
          destroys={deletes}
          back={() => (deletes ? close() : setStep('form'))}
          done={close}
          missed={missed}
        />
      )}
    </Dialog>
  );
}

/**
 * Inserts if `row` is null, and deletes if `edits` is null. Returns null if there is nothing to
 * run.
 */
function statementOf(
  table: EditedTable,
  row: StoredRow | null,
  edits: Edits | null,
): Statement | null {
  if (edits === null) return row && deleteRow(table, row);
  if ([...edits.values()].some(validationError)) return null;
  return row === null ? insertRow(table, edits) : updateRow(table, row, edits);
}

/** Describes another client's changes to the row, or returns ''. */
function describeConflict(
  { columns }: EditedTable,
  now: StoredRow,
  isKnown: (cell: Cell, column: number) => boolean,
): string {
  const lines = now.cells.flatMap((cell, i) => {
    if (isKnown(cell, i)) return [];
    const words = cell.longBytes ? bytes(cell.longBytes) : cellText(parameterOf(cell)).text;
    return [`${columns[i]!.name} is now: ${words || 'empty'}`];
  });
  if (lines.length === 0) return '';
  return ['Another client changed this row. Nothing was written.', ...lines].join('\n');
}
