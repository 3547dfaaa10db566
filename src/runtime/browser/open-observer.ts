import { openObserver } from '../../observer/service.ts';
import { observerSettings } from '../observer-settings.ts';
import { browserClientRuntime } from './client-runtime.ts';
import type { Core, CoreParts } from './core.ts';
import { seatAddress } from './storage/places.ts';
import { tellApplied } from './tabs/applied-channel.ts';

export function openObserverHere(parts: CoreParts): Core {
  const { config, platform, tabs, engine, storage, logger, openThreads } = parts;
  const service = openObserver({
    ...observerSettings(config.node),
    platform,
    runtime: browserClientRuntime(tabs, platform),
    engine,
    storage,
    logger,
    openThreads,
  });
  const endTelling = tellApplied(seatAddress(config.storage), service);
  // Reconnect without waiting for the backoff when the network returns.
  const wake = (): void => service.wake();
  globalThis.addEventListener('online', wake);
  return {
    service,
    stopListening: () => globalThis.removeEventListener('online', wake),
    close: endTelling,
  };
}
