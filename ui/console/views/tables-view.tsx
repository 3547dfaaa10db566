/**
 * The table browser: rows by key, page after page, and how a table is made. Read-only: a change is a statement, which
 * says what it does.
 */
import { type Signal, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Icon } from '../../icons.tsx';
import { count } from '../../kit/format.ts';
import { RowsTable } from '../../kit/rows-table.tsx';
import { quote } from '../logic/keyset.ts';
import {
  openTable,
  PAGE_ROWS,
  type Page,
  page,
  pageProblem,
  sortBy,
  turning,
  turnTo,
} from '../state/browse.ts';
import { go, linkTo, route } from '../state/route.ts';
import {
  pagedTable,
  type SchemaTable,
  schemaKnown,
  schemaProblem,
  tables,
} from '../state/schema.ts';
import { offerFirstTable, sqlText } from '../state/sql.ts';
import { ProblemNote } from './problem.tsx';
import { RowDialog } from './row-dialog.tsx';
import { Structure } from './structure.tsx';

const tab: Signal<'rows' | 'structure'> = signal('rows');

/** The view. */
export function TablesView(): JSX.Element {
  const { detail } = route.value;
  const chosen = tables.value.find(({ name }) => name === detail) ?? tables.value[0];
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
        <Table key={chosen.name} table={chosen} />
      ) : (
        schemaKnown.value && (
          <div class="empty">
            <p>This database has no tables yet.</p>
            <p>
              <a href={linkTo('sql')} onClick={offerFirstTable}>
                Make one with SQL
              </a>{' '}
              or <a href={linkTo('backup')}>import a file</a>
            </p>
          </div>
        )
      )}
    </section>
  );
}

function Table({ table }: { readonly table: SchemaTable }): JSX.Element {
  const { name, kind } = table;
  const shown = page.value?.table.name === name ? page.value : null;
  // A table that was altered is paged anew.
  useEffect(() => openTable(pagedTable(table), { column: null, descending: false }), [table.sql]);
  return (
    <div class="table-main">
      <header class="view-head">
        <h2 class="mono">{name}</h2>
        <div class="group" role="group" aria-label="What is shown">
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
          <button
            type="button"
            class="button"
            aria-label="Open in SQL"
            onClick={() => openInSql(name)}
          >
            <Icon name="prompt" /> <span class="roomy">Open in SQL</span>
          </button>
        </div>
      </header>
      {tab.value === 'structure' ? (
        <Structure table={table} />
      ) : (
        <>
          {pageProblem.value !== null && <ProblemNote problem={pageProblem.value} />}
          {shown !== null && <Rows shown={shown} types={table.columns.map(({ type }) => type)} />}
          <p class="soft table-note">
            {kind === 'view' && 'A view has no key: pages are counted, and later ones cost more. '}
            What this node has now, without waiting. Rows are changed by statements, which say what
            they change and leave it in the log.
          </p>
        </>
      )}
    </div>
  );
}

function openInSql(name: string): void {
  sqlText.value = `SELECT * FROM ${quote(name)} LIMIT 100`;
  go('sql');
}

function Pager({ shown }: { readonly shown: Page | null }): JSX.Element {
  const first = shown === null || shown.begins.length === 1;
  const from = shown === null ? 0 : (shown.begins.length - 1) * PAGE_ROWS;
  const amount = shown?.rows.length ?? 0;
  return (
    <div class="row" aria-busy={turning.value}>
      <span class="soft" aria-live="polite">
        {amount === 0 ? '' : `rows ${count(from + 1)} to ${count(from + amount)}`}
      </span>
      <div class="group">
        <button
          type="button"
          class="button icon"
          aria-label="First page"
          disabled={first}
          onClick={() => turnTo('first')}
        >
          <span class="mirrored">
            <Icon name="step" />
          </span>
        </button>
        <button
          type="button"
          class="button icon"
          aria-label="Page before"
          disabled={first}
          onClick={() => turnTo('back')}
        >
          <Icon name="back" />
        </button>
        <button
          type="button"
          class="button icon"
          aria-label="Next page"
          disabled={shown === null || shown.next === null}
          onClick={() => turnTo('next')}
        >
          <Icon name="next" />
        </button>
      </div>
      <button
        type="button"
        class="button icon"
        aria-label="Read again"
        onClick={() => turnTo('stay')}
      >
        <Icon name="again" />
      </button>
    </div>
  );
}

function Rows(props: { readonly shown: Page; readonly types: readonly string[] }): JSX.Element {
  const { shown, types } = props;
  const { table, order, rows } = shown;
  const [open, setOpen] = useState<number | null>(null);
  if (rows.length === 0) return <p class="soft empty">No rows.</p>;
  return (
    <>
      <RowsTable
        label={`Rows of ${table.name}`}
        columns={table.columns}
        rows={rows}
        open={setOpen}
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
      {open !== null && rows[open] !== undefined && (
        <RowDialog
          title={`A row of ${table.name}`}
          columns={table.columns}
          types={types}
          row={rows[open]}
          close={() => setOpen(null)}
        />
      )}
    </>
  );
}
