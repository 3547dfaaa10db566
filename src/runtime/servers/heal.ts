/** When a node sets damaged data aside at its start and joins the others anew: when they do not need it. */
import type { Engine } from '../../../wasm/engine.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { engineOf } from '../../node/members/engine-name.ts';
import { askExpendable } from '../../node/members/expendable.ts';
import type { DamagedStorage } from '../../node/recovery/remedy.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Transport } from '../../transport/contract.ts';
import { QuorliteError } from '../../wire/error.ts';
import { moveAside } from './move-aside.ts';
import type { DiskFolder, OpenStorage } from './storage.ts';

/** What healing needs of the start around it. */
export interface HealOptions {
  readonly resolved: ResolvedConfig;
  readonly url: string;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly engine: Engine;
  /** A transport that was not started. */
  openTransport(): Promise<Transport>;
}

/** Asks the others about what is `damaged`, and calls `open` with an empty storage in its place when they do without it. */
export async function heal<T>(
  options: HealOptions,
  disk: DiskFolder,
  damaged: DamagedStorage,
  open: (storage: OpenStorage) => Promise<T>,
): Promise<T> {
  const { logger } = options;
  const { message } = damaged;
  logger.error('data damaged', { error: message, next: 'asking the other nodes' });
  const refusal = await ask(options, damaged);
  if (refusal !== null) throw stillNeeded(damaged, refusal);
  const place = moveAside(disk.folder, message);
  logger.warn('damaged data moved aside: rejoining as a new replica', { reason: message, place });
  return open(disk.reopen());
}

async function ask(options: HealOptions, { identity }: DamagedStorage): Promise<string | null> {
  const { resolved, url, platform, engine } = options;
  const transport = await options.openTransport();
  return new Promise((resolve) => {
    askExpendable(
      {
        node: resolved.id,
        url,
        nodes: new Map(resolved.nodes.map((node) => [node.id, node.url])),
        engine: engineOf(engine),
        electionMs: resolved.electionMs,
        identity,
        platform,
        transport,
      },
      resolve,
    );
  });
}

/** Nothing was touched: what is damaged here may be all that is left of something. */
function stillNeeded({ message }: DamagedStorage, refusal: string): QuorliteError {
  return new QuorliteError(
    'CORRUPT',
    `${message}; the data was not moved aside, because ${refusal}`,
    {
      outcome: 'unknown',
      hint:
        'start the other nodes, then restart this one: it heals automatically if a majority of the voters runs without it; ' +
        'if the other nodes are permanently lost, run quorlite cluster recover',
    },
  );
}
