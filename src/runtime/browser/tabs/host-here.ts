/** Runs the node in the calling page or worker (`inWorker: false`). */
import { aboutNode, type BrowserNodeConfig, resolveBrowserConfig } from '../config.ts';
import type { HostEvents, NodeHost } from './host-in-worker.ts';
import { type Seat, takeSeat } from './takeover.ts';
import { notHere } from './worker-messages.ts';

/** Throws `CONFIG_INVALID`. */
export function hostHere(config: BrowserNodeConfig, events: HostEvents): NodeHost {
  const resolved = resolveBrowserConfig(config);
  events.resolved(aboutNode(resolved));
  const contender: Seat = takeSeat(resolved, {
    waiting: () => events.waiting(),
    running: () => events.running(),
    // A restart would need a new worker, with new locks.
    stopped: (error) => events.stopped(error, null),
  });
  return {
    serve: (port) => contender.serve(port),
    async databaseHash() {
      if (contender.node === null) throw notHere();
      return contender.node.service.databaseHash();
    },
    shutdown: () => void contender.shutdown(),
    close: () => {},
  };
}
