/**
 * Graceful shutdown, shared by all runtimes: transfer leadership, disconnect clients, stop the
 * node, release resources.
 */
import type { NodeService } from '../node/contract.ts';
import { asQuorliteError, type QuorliteError } from '../util/error.ts';

/** The runtime's steps in a shutdown. */
export interface ShutdownHooks {
  /** Closes client connections and refuses new ones. */
  disconnectClients(): Promise<void>;
  /** Releases resources after the node has stopped. */
  release(): Promise<void>;
}

export interface Lifecycle {
  /** Resolves when the node has stopped: with null after `shutdown`, otherwise with the failure. */
  readonly stopped: Promise<QuorliteError | null>;
  /** Transfers leadership, drains, flushes and closes. Idempotent. */
  shutdown(): Promise<void>;
}

export function createLifecycle(service: NodeService, hooks: ShutdownHooks): Lifecycle {
  let settle: (failure: QuorliteError | null) => void = () => {};
  const stopped = new Promise<QuorliteError | null>((resolve) => {
    settle = resolve;
  });
  service.whenFailed?.(settle);
  let stopping: Promise<void> | null = null;
  async function stop(): Promise<void> {
    // Transfers leadership first: client writes are still served meanwhile, and need not wait for
    // an election afterwards.
    await new Promise<void>((resolve) => {
      if (service.handOver === undefined) resolve();
      else service.handOver(resolve);
    });
    await hooks.disconnectClients();
    const error = await new Promise<Error | null>((resolve) => service.shutdown(resolve));
    await hooks.release();
    settle(null);
    if (error) throw error;
  }
  return {
    stopped,
    shutdown() {
      stopping ??= stop().catch((error) => {
        // `stopped` is the only way for a web page to learn that its worker's node has stopped.
        settle(asQuorliteError(error));
        throw error;
      });
      return stopping;
    },
  };
}
