/** The databases that the token can open, as links. The node filters and paginates them. */
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { DatabaseInfo } from '../../../src/wire/databases.ts';
import { bytes } from '../../kit/format.ts';
import { LIST_PATH, urlOf } from '../state/databases.ts';
import { DATABASE, handOverToken } from '../state/session.ts';
import { List } from './modules/lists.tsx';

export function DatabaseList(): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.querySelector('input')?.focus(), []);
  return (
    <div ref={box} class="database-list">
      <List<DatabaseInfo>
        label="Databases"
        path={LIST_PATH}
        version={0}
        none="Your token can open no database."
        keyOf={({ name }) => name}
        columns={{ Name, Size: (database) => bytes(database.bytes), State: stateOf }}
      />
    </div>
  );
}

function stateOf(database: DatabaseInfo): string {
  const states = [database.protected && 'protected', database.readOnly && 'read-only'];
  return states.filter(Boolean).join(', ');
}

function Name({ name }: DatabaseInfo): JSX.Element {
  if (name === DATABASE) return <span class="mono strong name">{name} (current)</span>;
  function leave({ ctrlKey, metaKey, shiftKey, altKey }: MouseEvent): void {
    if (!(ctrlKey || metaKey || shiftKey || altKey)) handOverToken();
  }
  return (
    <a class="mono name" href={urlOf(name)} onClick={leave}>
      {name}
    </a>
  );
}
