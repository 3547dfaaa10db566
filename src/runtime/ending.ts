/** In which order a node ends: it hands leadership over, lets clients go, stops, and gives back what it held. */
import type { NodeService } from '../node/contract.ts';
import { asQuorliteError, type QuorliteError } from '../wire/error.ts';

/** What a runtime does while its node ends. */
export interface Ending {
  /** Sends clients away, and lets nobody in any more. */
  letGo(): Promise<void>;
  /** Gives back what the node held, which has stopped. */
  release(): Promise<void>;
}

/** The end of a node, as its owner has it. */
export interface Life {
  /** Settles when the node has stopped: with null after `shutdown`, else with the reason. */
  readonly stopped: Promise<QuorliteError | null>;
  /** Hands leadership over, drains, flushes and closes. May be called again. */
  shutdown(): Promise<void>;
}

/** Watches over `service` until it ends. */
export function lifeOf(service: NodeService, { letGo, release }: Ending): Life {
  let settle: (failure: QuorliteError | null) => void = () => {};
  const stopped = new Promise<QuorliteError | null>((resolve) => {
    settle = resolve;
  });
  service.whenFailed?.(settle);
  let stopping: Promise<void> | null = null;
  async function stop(): Promise<void> {
    // First, since the writes of clients are served meanwhile, and do not wait for an election behind that.
    await new Promise<void>((resolve) => {
      if (service.handOver === undefined) resolve();
      else service.handOver(resolve);
    });
    await letGo();
    const error = await new Promise<Error | null>((resolve) => service.shutdown(resolve));
    await release();
    settle(null);
    if (error) throw error;
  }
  return {
    stopped,
    shutdown() {
      stopping ??= stop().catch((error) => {
        // A page hears of the end of its worker's node by this alone.
        settle(asQuorliteError(error));
        throw error;
      });
      return stopping;
    },
  };
}
