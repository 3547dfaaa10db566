/** The `Platform` of web pages and workers. */
import { webCodec } from '../../flow/web-codec.ts';
import type { Platform } from '../../platform/contract.ts';
import { createSystemEntropy } from '../entropy.ts';
import { createBrowserTimers } from './timers.ts';

export function createBrowserPlatform(): Platform {
  return {
    runtime: browserName(),
    clock: { monotonicMs: () => performance.now(), wallMs: () => Date.now() },
    timers: createBrowserTimers(),
    entropy: createSystemEntropy(),
    codec: webCodec,
    osBootId: '',
  };
}

/** Such as `chrome 147`, or `browser` for an unknown user agent. */
function browserName(): string {
  const agent = globalThis.navigator?.userAgent ?? '';
  const match = /(Firefox|Edg|Chrome|Version)\/(\d+)/.exec(agent);
  if (match === null) return 'browser';
  const name = match[1] === 'Version' ? 'safari' : match[1]!.toLowerCase();
  return `${name} ${match[2]}`;
}
