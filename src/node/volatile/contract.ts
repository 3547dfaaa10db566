/** What a node asks of its volatile caches, once somebody uses them. */
import type { Peer } from '../../transport/contract.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { NodeService } from '../contract.ts';

/** See the file's comment. `write` and `query` throw what they refuse at once. */
export interface VolatilePart extends Required<Pick<NodeService, 'write' | 'query' | 'peek'>> {
  /** Calls that are not answered yet. */
  readonly pending: number;
  /** Why a node that has just started does not call itself ready; '' when it may. */
  readonly waiting: string;
  /** What the connections to peers bring. */
  readonly group: {
    met(peer: Peer): void;
    receive(peer: Peer, bytes: Uint8Array): void;
    lost(peer: Peer, reason: string, clean: boolean): void;
  };
  tick(count: number): void;
  /** What metrics say, by their names. */
  stats(): { readonly [name: string]: number };
  /** Ends it; what waits is answered with `error`. */
  stop(error: QuorliteError): void;
}
