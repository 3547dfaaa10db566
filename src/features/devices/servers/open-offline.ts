/** Offline mode on a server runtime. */
import { createEmbeddedDriver } from '../../../client/embedded-driver.ts';
import type { NodeService } from '../../../node/contract.ts';
import type { ObserverService } from '../../../observer/contract.ts';
import type { FileFolder } from '../../../platform/files.ts';
import type { Logger } from '../../../platform/logger.ts';
import { convertCheckpoints } from '../../../runtime/convert-checkpoints.ts';
import type { OperationsOptions } from '../../../runtime/servers/operations.ts';
import { encryptionOf } from '../../../storage/encryption/detect.ts';
import { guardFiles } from '../../../storage/file-io.ts';
import { openOfflineClients } from '../offline/client.ts';
import type { OfflineNode } from '../offline/contract.ts';
import { openOffline } from '../offline/service.ts';

type Parts = Pick<OperationsOptions, 'resolved' | 'platform'> & {
  readonly logger: Logger;
  readonly shared?: boolean | 'partial' | undefined;
};

export interface ServerOffline {
  /** Adds the requests of offline clients to the service of embedded clients. */
  extend(service: NodeService): NodeService;
  openClients(extended: NodeService): Promise<OfflineNode>;
}

/** Finishes a change of the encryption key before the observer opens its files. Throws `STORAGE_FAILED`. */
export function convertStorage(folder: FileFolder): void {
  guardFiles(folder.label, () => {
    convertCheckpoints(folder);
    encryptionOf(folder)?.finishChange();
  });
}

/** Throws `CORRUPT` or `STORAGE_FAILED`. */
export function openServerOffline(
  observer: ObserverService,
  folder: FileFolder,
  { resolved, platform, logger, shared }: Parts,
): ServerOffline {
  const isDurable = resolved.storage !== 'memory';
  const offline = openOffline(observer, folder, { ...resolved, platform, logger, isDurable });
  return {
    extend: (service) => offline.extend(service),
    openClients: (extended) =>
      openOfflineClients(createEmbeddedDriver(extended, platform), {
        persistent: isDurable,
        acceptsPartial: shared === 'partial',
        wallMs: () => platform.clock.wallMs(),
        soon: (callback) => platform.timers.soon(callback),
        listenerFailed: (error) =>
          logger.error('a listener of sync failed', { reason: String(error) }),
      }),
  };
}
