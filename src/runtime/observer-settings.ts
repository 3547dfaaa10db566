/** Maps a configuration to the observer options that are the same on every runtime. */
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { ObserverOptions } from '../observer/contract.ts';
import { must } from '../wire/assert.ts';

export function observerSettings({
  observe,
  token,
  limits,
  checkpoint,
  storage,
  sync,
}: ResolvedConfig): Pick<
  ObserverOptions,
  'urls' | 'wakeMs' | 'token' | 'limits' | 'checkpoint' | 'storesWrites'
> {
  const { urls, wakeMs } = must(observe, 'an observer has URLs to follow');
  const storesWrites = storage !== 'memory' && sync.mode === 'durable';
  return { urls, wakeMs, token, limits, checkpoint, storesWrites };
}
