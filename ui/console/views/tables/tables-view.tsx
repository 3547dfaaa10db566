/** The table browser: paginated rows with filters, sorting and editing. */

import { type Signal, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Icon } from '../../../icons.tsx';
import { count } from '../../../kit/format.ts';
import { RowsTable } from '../../../kit/rows-table.tsx';
import type { TxnResponse } from '../../logic/api-types.ts';
import { conditionOf, type Filter } from '../../logic/filters.ts';
import { type Order, type Position, quote } from '../../logic/keyset.ts';
import { withLiterals, withParameters } from '../../logic/statement.ts';
import {
  goToPage,
  isLoadingPage,
  openTable,
  type Page,
  page,
  pageProblem,
  pageRows,
  showWritten,
  sortBy,
} from '../../state/browse.ts';
import { hasAllTables, may, mayChangeSchema, mayUse } from '../../state/rights.ts';
import { go, linkTo, route } from '../../state/route.ts';
import {
  pagedTable,
  type SchemaTable,
  schemaKnown,
  schemaProblem,
  tables,
} from '../../state/schema.ts';
import { offerFirstTable, sqlText } from '../../state/sql.ts';
import { ProblemNote } from '../problem.tsx';
import { RowDialog } from '../row-dialog.tsx';
import { FilterBar } from './filter-bar.tsx';
import { type RowChange, RowEditor } from './row-editor.tsx';
import { Structure } from './structure.tsx';

const BY_KEY: Order = { column: null, descending: false };
const DONE = { Add: 'added', Edit: 'changed', Delete: 'deleted' } as const;

const tab: Signal<'rows' | 'structure'> = signal('rows');

export function TablesView(): JSX.Element {
  const { detail } = route.value;
  const chosen =
    tables.value.find(({ name }) => name === detail) ??
    tables.value.find(({ name }) => mayUse(name, 'read')) ??
    tables.value[0];
  return (
    <section class="view tables" aria-label="Tables">
      <nav class="table-list" aria-label="Tables and views">
        {schemaProblem.value !== null && <ProblemNote problem={schemaProblem.value} />}
        <ul>
          {tables.value.map(({ name, kind }) => (
            <li key={name}>
              <a
                class="table-link"
                href={linkTo('tables', name)}
                aria-current={name === chosen?.name ? 'true' : undefined}
              >
                <span class="mono">{name}</span>
                {kind !== 'table' && <span class="soft"> {kind}</span>}
              </a>
            </li>
          ))}
        </ul>
      </nav>
      {chosen !== undefined ? (
        <Table key={chosen.sql} table={chosen} />
      ) : (
        schemaKnown.value && (
          <div class="empty">
            <p>
              {hasAllTables()
                ? 'This database has no tables yet.'
                : 'None of the tables that your token can access exists.'}
            </p>
            {mayChangeSchema() && (
              <p>
                <a href={linkTo('sql')} onClick={offerFirstTable}>
                  Create one with SQL
                </a>{' '}
                {may('admin') && (
                  <>
                    or <a href={linkTo('backup')}>import a file</a>
                  </>
                )}
              </p>
            )}
          </div>
        )
      )}
    </section>
  );
}

function Table({ table }: { readonly table: SchemaTable }): JSX.Element {
  const { name, kind } = table;
  const shown = page.value?.table.name === name ? page.value : null;
  const [filters, setFilters] = useState<readonly Filter[]>([]);
  const [change, setChange] = useState<RowChange | null>(null);
  const [written, setWritten] = useState('');
  const isWritable = kind !== 'view' && mayUse(name, 'write');
  useEffect(() => openTable(pagedTable(table), BY_KEY), []);

  function filterBy(next: readonly Filter[]): void {
    setFilters(next);
    openTable(
      { ...pagedTable(table), filter: withParameters(conditionOf(next)) },
      shown?.order ?? BY_KEY,
    );
  }
  function finish(response?: TxnResponse): void {
    // Another dialog may have been opened while the write was in flight.
    setChange((open) => (open === change ? null : open));
    setWritten(response ? `Row ${DONE[change!.verb]} at index ${count(response.index)}. ` : '');
    if (response) showWritten(response);
    else goToPage('stay');
  }

  return (
    <div class="table-main">
      <header class="view-head">
        <h2 class="mono">{name}</h2>
        <div class="group" role="group" aria-label="Table view">
          {(['rows', 'structure'] as const).map((one) => (
            <button
              key={one}
              type="button"
              class="button"
              aria-pressed={tab.value === one}
              onClick={() => {
                tab.value = one;
              }}
            >
              {one === 'rows' ? 'Rows' : 'Structure'}
            </button>
          ))}
        </div>
        <div class="row push">
          {tab.value === 'rows' && <Pager shown={shown} />}
          {tab.value === 'rows' && isWritable && (
            <button
              type="button"
              class="button"
              aria-label="Add a row"
              onClick={() => setChange({ verb: 'Add' })}
            >
              <Icon name="plus" /> <span class="roomy">Add a row</span>
            </button>
          )}
          <button
            type="button"
            class="button"
            aria-label="Open in SQL"
            onClick={() => openInSql(name, filters)}
          >
            <Icon name="prompt" /> <span class="roomy">Open in SQL</span>
          </button>
        </div>
      </header>
      {tab.value === 'structure' ? (
        <Structure table={table} />
      ) : (
        <>
          <FilterBar columns={table.columns} filters={filters} set={filterBy} />
          {pageProblem.value !== null && <ProblemNote problem={pageProblem.value} />}
          {shown !== null && (
            <Rows
              shown={shown}
              types={table.columns.map(({ type }) => type)}
              change={isWritable && shown.table.key.length > 0 ? setChange : null}
            />
          )}
          <p class="soft table-note">
            <span role="status" class="strong">
              {written}
            </span>
            {kind === 'view' && 'Views are paginated with OFFSET, so later pages are slower. '}
            Stale read from this node. {isWritable && 'Click a row number to edit or delete it.'}
          </p>
          {change && <RowEditor table={table} change={change} close={finish} />}
        </>
      )}
    </div>
  );
}

function openInSql(name: string, filters: readonly Filter[]): void {
  const where = filters.length > 0 ? ` WHERE ${withLiterals(conditionOf(filters))}` : '';
  sqlText.value = `SELECT * FROM ${quote(name)}${where} LIMIT 100`;
  go('sql');
}

function Pager({ shown }: { readonly shown: Page | null }): JSX.Element {
  const first = shown === null || shown.begins.length === 1;
  const from = shown === null ? 0 : (shown.begins.length - 1) * pageRows();
  const amount = shown?.rows.length ?? 0;
  return (
    <div class="row" aria-busy={isLoadingPage.value}>
      <span class="soft" aria-live="polite">
        {amount === 0 ? '' : `rows ${count(from + 1)} to ${count(from + amount)}`}
      </span>
      <div class="group">
        <button
          type="button"
          class="button icon"
          aria-label="First page"
          disabled={first}
          onClick={() => goToPage('first')}
        >
          <span class="mirrored">
            <Icon name="step" />
          </span>
        </button>
        <button
          type="button"
          class="button icon"
          aria-label="Previous page"
          disabled={first}
          onClick={() => goToPage('back')}
        >
          <Icon name="back" />
        </button>
        <button
          type="button"
          class="button icon"
          aria-label="Next page"
          disabled={shown === null || shown.next === null}
          onClick={() => goToPage('next')}
        >
          <Icon name="next" />
        </button>
      </div>
      <button
        type="button"
        class="button icon"
        aria-label="Refresh"
        onClick={() => goToPage('stay')}
      >
        <Icon name="again" />
      </button>
    </div>
  );
}

function Rows(props: {
  readonly shown: Page;
  readonly types: readonly string[];
  readonly change: ((change: RowChange) => void) | null;
}): JSX.Element {
  const { shown, types, change } = props;
  const { table, order, rows } = shown;
  // Store the row itself, because the page may reload while the dialog is open.
  const [open, setOpen] = useState<{ row: Page['rows'][number]; key: Position } | null>(null);
  if (rows.length === 0)
    return <p class="soft empty">{table.filter?.sql ? 'No row matches.' : 'No rows.'}</p>;
  return (
    <>
      <RowsTable
        label={`Rows of ${table.name}`}
        columns={table.columns}
        rows={rows}
        open={(i) => setOpen({ row: rows[i]!, key: shown.keys[i]! })}
        sorted={(column) =>
          order.column === column ? (order.descending ? 'descending' : 'ascending') : undefined
        }
        head={(column) => (
          <button type="button" class="sort" onClick={() => sortBy(column)}>
            {column}
            <span
              class={order.column === column ? 'sort-mark' : 'sort-mark off'}
              aria-hidden="true"
            >
              {order.column === column && order.descending ? '↓' : '↑'}
            </span>
          </button>
        )}
      />
      {open !== null && (
        <RowDialog
          title={`Row in ${table.name}`}
          columns={table.columns}
          types={types}
          row={open.row}
          close={() => setOpen(null)}
        >
          {change && (
            <div class="dialog-foot">
              {(['Delete', 'Edit'] as const).map((verb) => (
                <button
                  key={verb}
                  type="button"
                  class="button"
                  onClick={() => {
                    setOpen(null);
                    change({ verb, key: open.key, seen: open.row });
                  }}
                >
                  {verb}
                </button>
              ))}
            </div>
          )}
        </RowDialog>
      )}
    </>
  );
}
