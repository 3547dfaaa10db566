/** Whether a node with an empty folder may restore a backup: only when it would otherwise found a cluster, as `founding.ts` has it. */
import type { Peer } from '../../transport/contract.ts';
import { type ExpendableOptions, strangerHello } from './expendable.ts';

/** How often it says whom it waits for, milliseconds. */
const NOTICE_MS = 5000;

/** Who asks. */
export interface AnyMemberOptions extends Omit<ExpendableOptions, 'identity' | 'electionMs'> {
  /** Numbers of the other nodes that have to answer, at least one. */
  readonly partners: readonly number[];
  waiting(reason: string): void;
}

/** `done` hears true as soon as a member of a cluster answers, false when all partners have answered and are empty, too. */
export function askAnyMember(options: AnyMemberOptions, done: (isThere: boolean) => void): void {
  const { transport, nodes, platform } = options;
  const missing = new Set(options.partners);
  const hello = strangerHello(options);
  let refusal = '';
  let isOver = false;
  let timer = platform.timers.after(NOTICE_MS, notice);
  function notice(): void {
    options.waiting(
      `waiting for node ${[...missing].join(', ')}, which may still have data${refusal}`,
    );
    timer = platform.timers.after(NOTICE_MS, notice);
  }
  function heard({ hello: { node, pristine } }: Peer): void {
    missing.delete(node);
    if (isOver || (pristine && missing.size > 0)) return;
    isOver = true;
    platform.timers.cancel(timer);
    platform.timers.soon(() => {
      transport.close();
      done(!pristine);
    });
  }
  transport.start({
    hello: () => hello,
    admit: () => null,
    up: heard,
    changed: heard,
    down: () => {},
    frame: () => {},
    refused: (url, reason) => {
      refusal = `; ${url}: ${reason}`;
    },
  });
  transport.setPeers([...nodes].map(([node, url]) => ({ node, url })));
}
