/** The table browser's structure tab: columns, indexes, triggers and their SQL. */
import type { JSX } from 'preact';
import type { SchemaTable } from '../../state/schema.ts';

export function Structure({ table }: { readonly table: SchemaTable }): JSX.Element {
  const { columns, indexes, triggers, sql } = table;
  return (
    <div class="structure">
      <div class="grid-box" role="region" aria-label="Columns" tabIndex={0}>
        <table class="grid mono">
          <thead>
            <tr>
              {['column', 'type', 'key', 'nullable', 'default'].map((name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {columns.map(({ name, type, key, required, fallback, generated }) => (
              <tr key={name}>
                <td>{name}</td>
                <td>{type === '' ? <span class="none">any</span> : type}</td>
                <td>{key > 0 ? key : ''}</td>
                <td>{required ? 'no' : ''}</td>
                <td>{generated ? <span class="none">generated</span> : (fallback ?? '')}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {[sql, ...indexes.map((one) => one.sql), ...triggers.map((one) => one.sql)].map((text) => (
        <pre key={text} class="mono definition" tabIndex={0}>
          {`${text};`}
        </pre>
      ))}
    </div>
  );
}
