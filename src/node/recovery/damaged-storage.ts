/** The error for damaged storage. Its hint depends on whether other nodes have the data. */
import type { Identity } from '../../storage/contract.ts';
import { QuorliteError } from '../../util/error.ts';

export interface DamageContext {
  /** Every configured member, the damaged one included. */
  readonly nodes?: ReadonlyMap<number, string> | undefined;
  readonly storage: { readonly dataDir?: string | undefined };
}

/** `CORRUPT`: data that was synced is missing or invalid. */
export class DamagedStorage extends QuorliteError {
  /** Null if the identity is lost too. */
  readonly identity: Identity | null;
  /** Whether other nodes had the same data. */
  readonly shared: boolean;

  constructor({ message, hint }: QuorliteError, identity: Identity | null, place: DamageContext) {
    const shared = (identity?.peers.length ?? 0) > 0 || (place.nodes?.size ?? 0) > 1;
    super('CORRUPT', message, {
      outcome: 'unknown',
      hint: hint ?? remedy(shared, place.storage.dataDir),
    });
    this.identity = identity;
    this.shared = shared;
  }
}

/** Converts a `CORRUPT` error to `DamagedStorage`, and returns other errors unchanged. */
export function asDamage(error: unknown, identity: Identity | null, place: DamageContext): unknown {
  if (!(error instanceof QuorliteError) || error.code !== 'CORRUPT') return error;
  return error instanceof DamagedStorage ? error : new DamagedStorage(error, identity, place);
}

function remedy(shared: boolean, dataDir: string | undefined): string {
  if (shared) {
    return (
      'the damaged data was synced, so truncating it is unsafe: keep a copy, then start the node with an empty ' +
      `${dataDir === undefined ? 'storage' : 'data directory'}, the members in nodes, and expectExisting; it rejoins as a new replica and receives the data from its peers`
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
