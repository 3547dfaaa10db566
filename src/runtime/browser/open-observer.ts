/** An observer in a page or worker: it follows servers, or other tabs. Loaded only where there is one. */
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
  // Back from sleep or out of a tunnel: not a second is waited for the next attempt.
  const wake = (): void => service.wake();
  globalThis.addEventListener('online', wake);
  return {
    service,
    stopListening: () => globalThis.removeEventListener('online', wake),
    close: endTelling,
  };
}
