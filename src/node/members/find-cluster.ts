/**
 * Checks whether a cluster already exists. A node with an empty data directory may restore a backup
 * only if it would otherwise bootstrap (see `bootstrap.ts`).
 */
import type { Peer } from '../../transport/contract.ts';
import { anonymousHello, type QuorumCheckOptions } from './auto-heal-check.ts';

/** Interval for reporting which nodes have not responded. */
const NOTICE_MS = 5000;

export interface FindClusterOptions extends Omit<QuorumCheckOptions, 'identity' | 'electionMs'> {
  /** Ids of the other nodes that must respond; at least one. */
  readonly partners: readonly number[];
  waiting(reason: string): void;
}

/**
 * Calls `done` with true as soon as a cluster member responds, or with false when all partners have
 * responded and are pristine.
 */
export function findExistingCluster(
  options: FindClusterOptions,
  done: (isThere: boolean) => void,
): void {
  const { transport, nodes, platform } = options;
  const missing = new Set(options.partners);
  const hello = anonymousHello(options);
  let refusal = '';
  let isDone = false;
  let timer = platform.timers.after(NOTICE_MS, notice);
  function notice(): void {
    options.waiting(
      `waiting for node ${[...missing].join(', ')}, which may still have data${refusal}`,
    );
    timer = platform.timers.after(NOTICE_MS, notice);
  }
  function onHello({ hello: { node, pristine } }: Peer): void {
    missing.delete(node);
    if (isDone || (pristine && missing.size > 0)) return;
    isDone = true;
    platform.timers.cancel(timer);
    platform.timers.soon(() => {
      transport.close();
      done(!pristine);
    });
  }
  transport.start({
    hello: () => hello,
    admit: () => null,
    up: onHello,
    changed: onHello,
    down: () => {},
    frame: () => {},
    refused: (url, reason) => {
      refusal = `; ${url}: ${reason}`;
    },
  });
  transport.setPeers([...nodes].map(([node, url]) => ({ node, url })));
}
