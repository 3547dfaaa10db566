/** `quorlite/rqlite`: brings rqlite's API into a Worker, and the client of rqlite into Workers and pages. Servers load both when they are used. */
import { provideProtocol, RQLITE } from '../api/protocols.ts';

export { connectRqlite } from '../client/rqlite/connect.ts';
export type { RqliteOptions } from '../client/rqlite/options.ts';

/** Call it once, at the top of the Worker's script. */
export function enableRqlite(): void {
  provideProtocol(RQLITE, () => import('../api/rqlite/routes.ts'));
}
