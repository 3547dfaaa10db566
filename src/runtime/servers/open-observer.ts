/** Opens an observer on a server runtime, as `openNode` opens a member. Loaded on demand. */

import { pbkdf2Sync } from 'node:crypto';
import { type Hashing, plainHashing } from '../../client/remote/hashing.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import {
  convertStorage,
  openServerOffline,
  type ServerOffline,
} from '../../features/devices/servers/open-offline.ts';
import { openSharedDevice } from '../../features/devices/servers/shared-device.ts';
import type { Probes } from '../../node/metrics/monitor.ts';
import { threadPoolOver } from '../../node/reads/thread-pool.ts';
import { applyThreadOver } from '../../node/replica/apply-thread.ts';
import type { ObserverService, ObserverStorage } from '../../observer/contract.ts';
import { type Observing, observingOf } from '../../observer/observing.ts';
import { observerRuntime } from '../../observer/runtime.ts';
import { openObserver } from '../../observer/service.ts';
import type { Platform } from '../../platform/contract.ts';
import type { FileFolder } from '../../platform/files.ts';
import type { Logger } from '../../platform/logger.ts';
import type { AvailableEngines } from '../../state-machine/contract.ts';
import { observerSettings } from '../node-settings.ts';
import type { ServerDriver } from './driver.ts';
import type { EventGuard } from './event-guard.ts';
import { findWebSocket } from './find-websocket.ts';
import { withScratch } from './reader-threads.ts';

export interface ObserverParts extends AvailableEngines {
  readonly resolved: ResolvedConfig;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly guard: EventGuard;
  readonly monitor?: Probes | undefined;
  readonly storage: ObserverStorage & { readonly folder?: FileFolder | undefined };
  readonly offline?: boolean | undefined;
  readonly shared?: boolean | 'partial' | undefined;
  readonly user?: string | undefined;
  readonly driver: Pick<ServerDriver, 'threads' | 'dialCluster' | 'secureNetwork'>;
}

/** With WebCrypto, a login would wait for the runtime's thread pool. */
async function findHashing(): Promise<Hashing> {
  return { ...plainHashing, pbkdf2: async (...input) => pbkdf2Sync(...input, 32, 'sha256') };
}

/** Rejects with `CONFIG_INVALID` or `STORAGE_FAILED`. */
export async function openNodeObserver(parts: ObserverParts): Promise<{
  readonly core: ObserverService;
  readonly observing: Observing;
  readonly offline?: ServerOffline | undefined;
}> {
  const { driver, resolved, platform, logger, engine, extraEngines, storage, guard } = parts;
  if (parts.offline) convertStorage(storage.folder!);
  const runtime = observerRuntime(platform, findWebSocket());
  const plainDial = driver.dialCluster ?? runtime.dial;
  const dial: typeof plainDial = (url, events, token) => plainDial(url, guard.link(events), token);
  const threads = guard.threads(withScratch(driver.threads, resolved));
  const options = {
    ...observerSettings(resolved),
    platform,
    runtime: { ...runtime, findHashing, dial },
    engine,
    extraEngines,
    storage,
    logger,
    openThreads: threadPoolOver(threads),
    openApplyThread: applyThreadOver(threads),
    user: parts.user,
    monitor: parts.monitor,
  };
  const core = parts.shared ? openSharedDevice(options, driver) : openObserver(options);
  guard.stopWith((error) => core.internals.fail(error));
  return {
    core,
    observing: observingOf(core),
    offline: parts.offline ? openServerOffline(core, storage.folder!, parts) : undefined,
  };
}
