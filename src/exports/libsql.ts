/** `quorlite/libsql`: lets the nodes of a Worker answer clients of libSQL. Servers need no import. */
import { HRANA, provideProtocol } from '../api/protocols.ts';

/** Call it once, at the top of the Worker's script. */
export function enableLibsql(): void {
  provideProtocol(HRANA, () => import('../api/hrana/routes.ts'));
}
