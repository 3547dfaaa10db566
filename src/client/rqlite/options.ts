/** Which options a client of rqlite takes. */
import type { ConnectOptions } from '../remote/remote-client.ts';

/** Those that it shares with `connect`. */
export const OPTIONS = ['token', 'integers', 'decode', 'timeoutMs', 'followLeader'] as const;

/** How to connect. `token` is `user:password`, unless the URL has them. */
export interface RqliteOptions extends Pick<ConnectOptions, (typeof OPTIONS)[number]> {
  /** Default: the global one. */
  readonly fetch?: typeof fetch | undefined;
}
