import { type QuorliteError, sql } from 'quorlite/browser';
import { useLiveQuery } from 'quorlite/react';
import { useState, useSyncExternalStore } from 'react';
import { type Device, report, user } from './device.ts';
import { Items } from './items.tsx';
import { Members } from './members.tsx';

export type List = { id: string; name: string; role: 'owner' | 'editor' | 'viewer' };

function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}

function linkTo(list: string) {
  return `#${new URLSearchParams({ list })}`;
}

function Invitation({ device, group, code }: { device: Device; group: string; code: string }) {
  const [error, setError] = useState<QuorliteError>();
  const join = () =>
    device.online
      .act('join', { group, code })
      .then(() => location.replace(linkTo(group)), setError);
  const problem =
    error?.code === 'FORBIDDEN' ? 'This invitation was used, or has expired.' : error?.message;
  return (
    <form className="card empty" action={join}>
      <h2>You are invited to a list</h2>
      {problem && <p role="alert">{problem}</p>}
      <button type="submit">Join</button>
    </form>
  );
}

export function Lists({ device }: { device: Device }) {
  const route = new URLSearchParams(
    useSyncExternalStore(onHashChange, () => location.hash.slice(1)),
  );
  const { rows, loading, error } = useLiveQuery(
    sql<List>`SELECT id, name, role FROM lists JOIN members ON list = id WHERE user = ${user} ORDER BY name, id`,
  );
  const group = route.get('list');
  const code = route.get('code');
  const list = group ? rows.find(({ id }) => id === group) : rows[0];

  async function create(form: FormData) {
    const args = { group: `${user}/${crypto.randomUUID()}`, name: String(form.get('name')) };
    await device.client
      .act('createList', args)
      .then(() => location.assign(linkTo(args.group)), report);
  }

  function content() {
    if (list) {
      return (
        <div key={list.id} className="list">
          <Items device={device} list={list} />
          <Members device={device} list={list} />
        </div>
      );
    }
    if (group && code) return <Invitation key={code} device={device} group={group} code={code} />;
    return (
      <p className="card empty">
        {group ? 'You do not have this list any more.' : 'Create your first list.'}
      </p>
    );
  }

  if (loading || error)
    return <p className="card empty">{error?.message ?? 'Loading your lists…'}</p>;
  return (
    <>
      <nav aria-label="Lists">
        {rows.map(({ id, name }) => (
          <a key={id} href={linkTo(id)} aria-current={id === list?.id}>
            {name}
          </a>
        ))}
        <form className="row" action={create}>
          <input name="name" aria-label="New list" placeholder="New list" maxLength={60} required />
          <button type="submit">Create</button>
        </form>
      </nav>
      {content()}
    </>
  );
}
