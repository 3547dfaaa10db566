import { eq } from 'drizzle-orm';
import type { OfflineClient } from 'quorlite/browser';
import { drizzle } from 'quorlite/drizzle';
import { useLiveQuery } from 'quorlite/react';
import { todos } from './schema.ts';
import { describe } from './sync-status.tsx';

/** A write that already fails on this device, such as a duplicate title, throws and is not queued. */
const report = (error: Error) =>
  alert(describe(error.cause instanceof Error ? error.cause : error));

export function Todos({ client }: { client: OfflineClient }) {
  const db = drizzle(client);
  const { rows, error } = useLiveQuery(db.select().from(todos).orderBy(todos.title));

  async function add(form: FormData) {
    const title = String(form.get('title'));
    await db.insert(todos).values({ title }).catch(report);
  }
  const setDone = (id: string, done: boolean) =>
    db.update(todos).set({ done }).where(eq(todos.id, id)).catch(report);
  const remove = (id: string) => db.delete(todos).where(eq(todos.id, id)).catch(report);

  return (
    <form action={add}>
      <input name="title" aria-label="New to-do" placeholder="What needs doing?" required />
      {error && <p role="alert">{describe(error)}</p>}
      {rows.map(({ id, title, done }) => (
        <label key={id}>
          <input type="checkbox" checked={done} onChange={() => setDone(id, !done)} />
          <span>{title}</span>
          <input type="button" value="Delete" onClick={() => remove(id)} />
        </label>
      ))}
    </form>
  );
}
