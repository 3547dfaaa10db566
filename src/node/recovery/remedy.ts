/** What a node with damaged data is told to do: that depends on who else has the data. */
import type { Identity } from '../../storage/contract.ts';
import { QuorliteError } from '../../wire/error.ts';

/** Where a damaged storage stands. */
export interface DamagedPlace {
  /** Every configured member, the damaged one included. */
  readonly nodes?: ReadonlyMap<number, string> | undefined;
  readonly storage: { readonly dataDir?: string | undefined };
}

/** What was synced once is missing or bad: `CORRUPT`, with what to do. */
export class DamagedStorage extends QuorliteError {
  /** Whose storage it is; null when even that is lost. */
  readonly identity: Identity | null;
  /** Whether other nodes had the same data. */
  readonly shared: boolean;

  constructor({ message, hint }: QuorliteError, identity: Identity | null, place: DamagedPlace) {
    const shared = (identity?.peers.length ?? 0) > 0 || (place.nodes?.size ?? 0) > 1;
    super('CORRUPT', message, {
      outcome: 'unknown',
      hint: hint ?? remedy(shared, place.storage.dataDir),
    });
    this.identity = identity;
    this.shared = shared;
  }
}

/** `error`, as `DamagedStorage` when it is about one. */
export function asDamage(error: unknown, identity: Identity | null, place: DamagedPlace): unknown {
  if (!(error instanceof QuorliteError) || error.code !== 'CORRUPT') return error;
  return error instanceof DamagedStorage ? error : new DamagedStorage(error, identity, place);
}

function remedy(shared: boolean, dataDir: string | undefined): string {
  if (shared) {
    return (
      'the damaged data was synced, so truncating it is unsafe: keep a copy, then start the node with an empty ' +
      `${dataDir === undefined ? 'storage' : 'data directory'}; it rejoins as a new replica and receives the data from its peers`
    );
  }
  if (dataDir === undefined) {
    return 'no other node has this data: restore a backup into empty storage';
  }
  return (
    'no other node has this data, and an empty data directory would start an empty database: restore a backup, or check what is recoverable ' +
    `with: quorlite cluster recover --data-dir ${dataDir}`
  );
}
