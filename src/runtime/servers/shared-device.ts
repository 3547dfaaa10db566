/** The replica of a device with `shared: true` on a server runtime. */
import type { ObserverOptions, ObserverService } from '../../observer/contract.ts';
import { createHttpLink } from '../../offline/shared/http-link.ts';
import { openSharedReplica } from '../../offline/shared/service.ts';
import { syncNetwork } from './sync-network.ts';

export function openSharedDevice(
  options: ObserverOptions,
  driver: Parameters<typeof syncNetwork>[0],
): ObserverService {
  const link = createHttpLink({ ...options, clock: options.runtime, network: syncNetwork(driver) });
  return openSharedReplica({ ...options, link });
}
