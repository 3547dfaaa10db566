/**
 * Auto-heal at startup: moves corrupt data aside and rejoins as a new replica, if the other nodes
 * do not need that data.
 */
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { checkQuorumWithout } from '../../node/members/auto-heal-check.ts';
import type { DamagedStorage } from '../../node/recovery/damaged-storage.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Logger } from '../../platform/logger.ts';
import type { AvailableEngines } from '../../state-machine/contract.ts';
import type { Transport } from '../../transport/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { rawFolder } from './files.ts';
import { moveAside } from './move-aside.ts';
import type { DiskFolder, OpenStorage } from './storage.ts';

export interface HealOptions extends AvailableEngines {
  readonly resolved: ResolvedConfig;
  readonly url: string;
  readonly platform: Platform;
  readonly logger: Logger;
  /** Creates a transport without starting it. */
  openTransport(): Promise<Transport>;
}

/** Asks the other nodes whether the data is needed. If not, calls `open` with empty storage. */
export async function heal<T>(
  options: HealOptions,
  disk: DiskFolder,
  damaged: DamagedStorage,
  open: (storage: OpenStorage) => Promise<T>,
): Promise<T> {
  const { logger } = options;
  const { message } = damaged;
  logger.error('data damaged', { error: message, next: 'asking the other nodes' });
  const refusal = await askPeers(options, damaged);
  if (refusal !== null) throw stillNeeded(damaged, refusal);
  const path = moveAside(rawFolder(disk.folder), message);
  logger.warn('damaged data moved aside: rejoining as a new replica', {
    reason: message,
    place: path,
  });
  return open(disk.reopen());
}

async function askPeers(
  options: HealOptions,
  { identity }: DamagedStorage,
): Promise<string | null> {
  const { resolved, url, platform, engine, extraEngines } = options;
  const transport = await options.openTransport();
  return new Promise((resolve) => {
    checkQuorumWithout(
      {
        node: resolved.id,
        url,
        nodes: new Map(resolved.nodes.map((node) => [node.id, node.url])),
        engine,
        extraEngines,
        electionMs: resolved.electionMs,
        identity,
        platform,
        transport,
      },
      resolve,
    );
  });
}

/** The data is left untouched, because it may be the only copy of some writes. */
function stillNeeded({ message }: DamagedStorage, refusal: string): QuorliteError {
  return new QuorliteError(
    'CORRUPT',
    `${message}; the data was not moved aside, because ${refusal}`,
    {
      outcome: 'unknown',
      hint:
        'start the other nodes, then restart this one: it heals automatically if a majority of the voters runs without it; ' +
        'only if the other nodes are permanently lost, see quorlite cluster recover --help',
    },
  );
}
