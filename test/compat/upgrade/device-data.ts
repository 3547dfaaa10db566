/** What the recorder of devices and their tests have in common. */
import type { Provider } from '../../support/jwt-provider.ts';

export const TASKS = 'SELECT * FROM tasks ORDER BY title';
export const NEXT_TICKET = `INSERT INTO tickets (id, title) VALUES ((SELECT coalesce(max(id), 0) + 1 FROM tickets), ?)
  RETURNING id`;
/** The number of rows on a shared device. Each has 100 random bytes. */
export const SHARED_ITEMS = 3000;

/** A JWT that is valid both by the real date and by the shifted one. */
export function tokenOf(provider: Provider, sub: string, ...rights: string[]): string {
  const scope = rights.map((right) => `quorlite:${right}`).join(' ');
  return provider.issue({ sub, scope, exp: 4e9 });
}
