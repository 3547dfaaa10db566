/**
 * The table browser's grid: cell focus, keyboard commands and the inline editor. It follows the
 * ARIA grid pattern, so the whole grid is one tab stop.
 */
import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { Icon } from '../../../icons.tsx';
import { CELL_CHARS } from '../../../kit/values.ts';
import {
  type Cell,
  DEFAULT,
  NULL,
  previewOf,
  typedCell,
  validationError,
  withoutRowEnd,
} from '../../logic/cells.ts';
import { queryOf } from '../../logic/filters.ts';
import { isJson } from '../../logic/json-tree.ts';
import type { Order } from '../../logic/keyset.ts';
import { type End, endText, filtersAlong, type Relation } from '../../logic/relations.ts';
import type { Cells, RowChange } from '../../logic/row-changes.ts';
import { sortBy } from '../../state/browse.ts';
import { useKeepDraft } from '../../state/drafts.ts';
import { type Line, setCell } from '../../state/pending.ts';
import { linkTo } from '../../state/route.ts';
import type { SchemaColumn, SchemaTable } from '../../state/schema.ts';

/** The column of row numbers. */
export const ROW_HEAD = -1;
/** Links to referring tables in a row. The row dialog has all of them. */
const MAX_REFERRERS = 3;
const PAGE_KEY_ROWS = 15;
/** The clipboard type of a value that was copied in the grid. It is pasted exactly. */
const EXACT_TEXT = 'text/x-quorlite-value';

export interface GridLine extends Line {
  /** 0 for a new row. */
  readonly number: number;
  readonly change: RowChange | undefined;
}

export interface Place {
  readonly id: string;
  readonly column: number;
}

export interface GridProps {
  readonly table: SchemaTable;
  readonly lines: readonly GridLine[];
  readonly order: Order;
  /** The foreign keys from and to the table. */
  readonly parents: readonly Relation[];
  readonly referrers: readonly Relation[];
  readonly active: Place | null;
  /** Null if rows cannot be selected. */
  readonly selected: ReadonlySet<string> | null;
  /** During a save, values are typed into the value dialog, which keeps them until it has finished. */
  readonly isSaving: boolean;
  canEdit(line: GridLine, column: SchemaColumn): boolean;
  activate(place: Place): void;
  select(ids: ReadonlySet<string>): void;
  /** Opens the row dialog for `ROW_HEAD`, and otherwise the value dialog. `typed` replaces the value. */
  open(place: Place, typed?: string): void;
  deleteSelected(line: GridLine): void;
  readonly children?: ComponentChildren;
}

/** The value that the grid shows, including a pending edit. */
export function cellAt({ row, change }: GridLine, column: string): Cell {
  return change?.edits.get(column) ?? row?.cells.get(column) ?? DEFAULT;
}

export function cellsOf({ row, change }: GridLine): Cells {
  return new Map([...(row?.cells ?? []), ...(change?.edits ?? [])]);
}

/** The link to a row's related rows at `to`, if it can have any. */
export function linkAlong(from: End, to: End, cells: Cells): string | undefined {
  const filters = filtersAlong(from, to, cells);
  return filters ? linkTo('tables', to.table.name, queryOf(filters)) : undefined;
}

export function focusCell(row: number, column: number): void {
  document
    .querySelector<HTMLElement>(`.data [data-row="${row}"] > [data-column="${column}"]`)
    ?.focus();
}

/** A single-line field would lose line breaks, and is awkward for long values. */
function fitsInline({ kind, text, longBytes, raw }: Cell): boolean {
  if (longBytes || raw || text.length > CELL_CHARS || /[\r\n\0]/.test(text)) return false;
  return kind !== 'blob' && !isJson(text);
}

interface Editing extends Place {
  /** The character that started the edit, which replaces the value. */
  readonly typed: string | null;
}

/** How the inline editor was left. */
type Exit = 'down' | 'next' | 'previous' | 'stay' | 'dialog' | 'away';

export function Grid(props: GridProps): JSX.Element {
  const { table, lines, order, parents, referrers, active, selected } = props;
  const { columns } = table;
  const [editing, setEditing] = useState<Editing | null>(null);
  const wasFocused = useRef(false);
  const lastSelected = useRef(0);
  const tabStop = lines.some(({ id }) => id === active?.id)
    ? active!
    : { id: lines[0]?.id, column: 0 };

  function locate({
    target,
  }: Pick<Event, 'target'>): { row: number; line: GridLine; column: number } | null {
    const cell = (target as HTMLElement).closest<HTMLElement>('[data-column]');
    if (cell === null) return null;
    const row = Number(cell.parentElement!.dataset['row']);
    return { row, line: lines[row]!, column: Number(cell.dataset['column']) };
  }

  function isEditable(line: GridLine, column: number): boolean {
    return columns[column] !== undefined && props.canEdit(line, columns[column]);
  }

  function enter(line: GridLine, column: number): void {
    const place = { id: line.id, column };
    const isInline = isEditable(line, column) && fitsInline(cellAt(line, columns[column]!.name));
    if (isInline && !props.isSaving) setEditing({ ...place, typed: null });
    else props.open(place);
  }

  function startTyping(place: Place, typed: string): void {
    if (props.isSaving) props.open(place, typed);
    else setEditing({ ...place, typed });
  }

  function type(line: GridLine, column: number, text: string): void {
    const { name, type } = columns[column]!;
    const shown = cellAt(line, name);
    // A mistyped value must not decide the type of its correction.
    const before = validationError(shown) ? (line.row?.cells.get(name) ?? DEFAULT) : shown;
    const cell = typedCell(type, before, text);
    setCell(table, line, name, line.row === null && cell.kind === 'null' ? null : cell);
  }

  /** `text` is null if the value was not changed. */
  function leave(text: string | null, exit: Exit): void {
    const { id, column } = editing!;
    const row = lines.findIndex((line) => line.id === id);
    const line = lines[row];
    setEditing(null);
    if (line === undefined) return;
    if (text !== null) type(line, column, text);
    if (exit === 'away') return;
    focusCell(row, column);
    if (exit === 'down' && line.row !== null) focusCell(row + 1, column);
    if (exit === 'dialog') props.open({ id, column });
    if (exit !== 'next' && exit !== 'previous') return;
    const step = exit === 'next' ? 1 : -1;
    let next = column + step;
    while (columns[next]?.generated) next += step;
    if (columns[next] === undefined) return;
    focusCell(row, next);
    if (fitsInline(cellAt(line, columns[next]!.name))) enter(line, next);
  }
  // Memoized rows keep their first callback.
  const latestLeave = useRef(leave);
  latestLeave.current = leave;

  function toggle(row: number, extendsRange: boolean): void {
    if (selected === null) return;
    const from = extendsRange ? lastSelected.current : row;
    const next = new Set(selected);
    for (const { id } of lines.slice(Math.min(from, row), Math.max(from, row) + 1)) {
      if (selected.has(lines[row]!.id)) next.delete(id);
      else next.add(id);
    }
    lastSelected.current = row;
    props.select(next);
  }

  function onKeyDown(event: KeyboardEvent): void {
    const at = locate(event);
    if (at === null || (event.target as HTMLElement).matches('.cell-editor')) return;
    const { row, line, column } = at;
    const { key, shiftKey, altKey } = event;
    const hasCtrl = (event.ctrlKey || event.metaKey) && !event.getModifierState('AltGraph');
    const move = altKey
      ? undefined
      : moves(row, column, lines.length - 1, columns.length - 1, hasCtrl).get(key);
    if (move) focusCell(...move);
    else if (key === 'Enter' && altKey) (event.target as HTMLElement).querySelector('a')?.click();
    else if (key === 'Enter' && shiftKey) props.open({ id: line.id, column });
    else if (key === 'Enter' || key === 'F2') enter(line, column);
    else if (key === ' ') toggle(row, shiftKey);
    else if (key === 'Delete' || key === 'Backspace') {
      if (column === ROW_HEAD || selected?.has(line.id)) props.deleteSelected(line);
      else if (isEditable(line, column)) setCell(table, line, columns[column]!.name, NULL);
    } else if (!isEditable(line, column)) return;
    else if (hasCtrl && key === 'z') setCell(table, line, columns[column]!.name, null);
    else if (!hasCtrl && [...key].length === 1) startTyping({ id: line.id, column }, key);
    else return;
    event.preventDefault();
  }

  function onClick(event: MouseEvent): void {
    const at = locate(event);
    const target = event.target as HTMLElement;
    if (at === null || target.closest('a, .cell-editor')) return;
    const { row, line, column } = at;
    focusCell(row, column);
    if (target.matches('input')) toggle(row, event.shiftKey);
    else if (target.closest('button')) props.open({ id: line.id, column: ROW_HEAD });
    else if (column !== ROW_HEAD && wasFocused.current) enter(line, column);
  }

  // Browsers send clipboard events to the body unless a field has the focus.
  useLayoutEffect(() => {
    function onClipboard(event: ClipboardEvent): void {
      const cell = document.activeElement;
      const at = cell?.matches('.data td') ? locate({ target: cell }) : null;
      if (at === null || at.column === ROW_HEAD) return;
      const { text, longBytes } = cellAt(at.line, columns[at.column]!.name);
      event.preventDefault();
      const clipboard = event.clipboardData!;
      if (event.type === 'paste') {
        const plain = clipboard.getData('text/plain');
        const pasted = clipboard.getData(EXACT_TEXT) || withoutRowEnd(plain);
        if (plain !== '' && isEditable(at.line, at.column)) type(at.line, at.column, pasted);
      } else if (longBytes) props.open({ id: at.line.id, column: at.column });
      else for (const format of ['text/plain', EXACT_TEXT]) clipboard.setData(format, text);
    }
    const listening = new AbortController();
    document.addEventListener('copy', onClipboard, { signal: listening.signal });
    document.addEventListener('paste', onClipboard, { signal: listening.signal });
    return () => listening.abort();
  });

  const isAllSelected = lines.length > 0 && lines.every(({ id }) => selected?.has(id));
  return (
    <div class="grid-box data-box">
      <table
        class="grid data mono"
        // biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: ARIA allows a table to be a grid.
        role="grid"
        aria-label={`Rows of ${table.name}`}
        aria-readonly={selected === null}
        onKeyDown={onKeyDown}
        onClick={onClick}
        // A click on the focused cell edits it, which covers a double click and a second tap.
        onPointerDown={({ target }) => {
          wasFocused.current = (target as HTMLElement).closest('td') === document.activeElement;
        }}
        onFocusIn={(event) => {
          const at = locate(event);
          if (at) props.activate({ id: at.line.id, column: at.column });
        }}
      >
        <thead>
          <tr>
            <th scope="col" class="row-head">
              <span class="hidden">Row</span>
              {selected !== null && (
                <input
                  type="checkbox"
                  aria-label="Select all rows of this page"
                  checked={isAllSelected}
                  indeterminate={!isAllSelected && lines.some(({ id }) => selected.has(id))}
                  onChange={() =>
                    props.select(new Set(isAllSelected ? [] : lines.map(({ id }) => id)))
                  }
                />
              )}
            </th>
            {columns.map((column) => (
              <Heading key={column.name} column={column} order={order} />
            ))}
            <th scope="col" class="filler">
              <span class={referrers.length > 0 ? '' : 'hidden'}>Referenced by</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {lines.map((line, position) => (
            <Row
              key={line.id}
              {...{ table, line, position, parents, referrers }}
              isSelected={selected?.has(line.id)}
              tabStop={line.id === tabStop.id ? tabStop.column : null}
              isActive={line.id === active?.id}
              editing={line.id === editing?.id ? editing : null}
              leave={(text, exit) => latestLeave.current(text, exit)}
            />
          ))}
        </tbody>
      </table>
      {props.children}
    </div>
  );
}

/** The cell that each navigation key leads to. */
function moves(
  row: number,
  column: number,
  lastRow: number,
  lastColumn: number,
  hasCtrl: boolean,
): Map<string, readonly [row: number, column: number]> {
  return new Map([
    ['ArrowUp', [row - 1, column]],
    ['ArrowDown', [row + 1, column]],
    ['ArrowLeft', [row, column - 1]],
    ['ArrowRight', [row, column + 1]],
    ['PageUp', [Math.max(0, row - PAGE_KEY_ROWS), column]],
    ['PageDown', [Math.min(lastRow, row + PAGE_KEY_ROWS), column]],
    ['Home', [hasCtrl ? 0 : row, 0]],
    ['End', [hasCtrl ? lastRow : row, lastColumn]],
  ]);
}

function Heading(props: { readonly column: SchemaColumn; readonly order: Order }): JSX.Element {
  const { name, type, key, generated } = props.column;
  const { column, descending } = props.order;
  const direction = descending ? 'descending' : 'ascending';
  return (
    <th scope="col" aria-sort={column === name ? direction : undefined}>
      <button type="button" class="sort" title="Sort" onClick={() => sortBy(name)}>
        {key > 0 && <Icon name="key" />}
        <span class="column-name">{name}</span>
        <span class="column-type">{generated ? 'generated' : type.toLowerCase()}</span>
        <span class={column === name ? 'sort-mark' : 'sort-mark off'} aria-hidden="true">
          {column === name && descending ? '↓' : '↑'}
        </span>
      </button>
    </th>
  );
}

/** Memoized, so that moving the focus renders only two rows. */
function Row(props: {
  readonly table: SchemaTable;
  readonly line: GridLine;
  readonly position: number;
  readonly parents: readonly Relation[];
  readonly referrers: readonly Relation[];
  /** Undefined if rows cannot be selected. */
  readonly isSelected: boolean | undefined;
  readonly tabStop: number | null;
  readonly isActive: boolean;
  readonly editing: Editing | null;
  readonly leave: (text: string | null, exit: Exit) => void;
}): JSX.Element {
  const { table, line, position, parents, referrers, isSelected, tabStop, isActive, editing } =
    props;
  const { row, change, number } = line;
  return useMemo(() => {
    const cells = cellsOf(line);
    const label = row === null ? 'new row' : `row ${number}`;
    const states = [
      row === null && 'added',
      change?.isDeleted && 'deleted',
      change?.conflict && 'conflicting',
      isActive && 'active',
    ];
    return (
      <tr data-row={position} class={states.filter(Boolean).join(' ')} aria-selected={isSelected}>
        <td class="row-head" data-column={ROW_HEAD} tabIndex={tabStop === ROW_HEAD ? 0 : -1}>
          <span>
            {isSelected !== undefined && (
              <input
                type="checkbox"
                tabIndex={-1}
                aria-label={`Select ${label}`}
                checked={isSelected}
              />
            )}
            <button type="button" class="row-number" tabIndex={-1} aria-label={`Open ${label}`}>
              {row === null ? 'new' : number}
            </button>
            {change?.isDeleted && <span class="hidden">to be deleted</span>}
          </span>
        </td>
        {table.columns.map((column, i) => {
          const cell = cellAt(line, column.name);
          const edit = change?.edits.get(column.name);
          const relation = parents.find(({ child }) => child.columns.includes(column));
          const href = relation && linkAlong(relation.child, relation.parent, cells);
          const error = edit ? validationError(edit) : '';
          const before = edit && change!.seen?.cells.get(column.name);
          return (
            <td
              key={column.name}
              data-column={i}
              tabIndex={tabStop === i ? 0 : -1}
              class={`is-${cell.kind}${edit ? ' edited' : ''}${href ? ' linked' : ''}`}
              aria-invalid={error !== '' || undefined}
              title={error || (before && `Was: ${previewOf(before)}`) || undefined}
            >
              <span class="cell-text">{previewOf(cell, column.type)}</span>
              {href && (
                <a
                  class="parent-link"
                  href={href}
                  tabIndex={-1}
                  aria-label={`Show ${endText(relation.parent)}`}
                  title={`Show ${endText(relation.parent)}`}
                >
                  <Icon name="arrow" />
                </a>
              )}
              {editing?.column === i && (
                <CellEditor
                  name={column.name}
                  cell={cell}
                  typed={editing.typed}
                  leave={props.leave}
                />
              )}
            </td>
          );
        })}
        <td class="filler">{row && <Referrers relations={referrers} cells={row.cells} />}</td>
      </tr>
    );
  }, [
    table,
    row,
    change,
    number,
    position,
    parents,
    referrers,
    isSelected,
    tabStop,
    isActive,
    editing,
  ]);
}

function Referrers(props: {
  readonly relations: readonly Relation[];
  readonly cells: Cells;
}): JSX.Element {
  const { relations, cells } = props;
  return (
    <>
      {relations.slice(0, MAX_REFERRERS).map(({ child, parent }, i) => {
        const href = linkAlong(parent, child, cells);
        const isAmbiguous = relations.filter((one) => one.child.table === child.table).length > 1;
        return (
          href && (
            <a key={String(i)} class="referrer" href={href} tabIndex={-1} title={endText(child)}>
              {isAmbiguous ? endText(child) : child.table.name}
            </a>
          )
        );
      })}
      {relations.length > MAX_REFERRERS && (
        <span class="soft" title="Open the row to see all">
          +{relations.length - MAX_REFERRERS}
        </span>
      )}
    </>
  );
}

function CellEditor(props: {
  readonly name: string;
  readonly cell: Cell;
  readonly typed: string | null;
  readonly leave: (text: string | null, exit: Exit) => void;
}): JSX.Element {
  const { name, cell, typed } = props;
  const field = useRef<HTMLInputElement>(null);
  // Has a copy of the changed text, because removing the field clears `field` and then blurs it.
  const state = useRef({ text: typed, hasLeft: false });
  useKeepDraft(() => leave('away'));
  useLayoutEffect(() => {
    const input = field.current!;
    input.value = typed ?? cell.text;
    input.focus();
    if (typed === null) input.select();
  }, []);

  function leave(exit: Exit): void {
    // Moving the focus blurs the field, which would leave it again.
    if (state.current.hasLeft) return;
    state.current.hasLeft = true;
    props.leave(state.current.text, exit);
  }
  function onKeyDown(event: KeyboardEvent): void {
    if (event.isComposing) return;
    if (event.key === 'Enter') leave(event.shiftKey ? 'dialog' : 'down');
    else if (event.key === 'Tab') leave(event.shiftKey ? 'previous' : 'next');
    else if (event.key === 's' && (event.ctrlKey || event.metaKey)) leave('stay');
    else if (event.key === 'Escape') {
      state.current.text = null;
      leave('stay');
    } else return;
    event.preventDefault();
  }

  return (
    <input
      ref={field}
      class="cell-editor"
      aria-label={`Value of ${name}`}
      placeholder={cell.kind === 'text' ? '' : previewOf(cell)}
      spellcheck={false}
      autocomplete="off"
      autocapitalize="off"
      onInput={(event) => {
        state.current.text = event.currentTarget.value;
      }}
      onKeyDown={onKeyDown}
      onBlur={() => leave('away')}
    />
  );
}
