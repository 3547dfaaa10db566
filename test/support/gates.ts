/** Access gates and callers for a mock service. */

import { type GateOptions, NodeGate } from '../../src/api/access/authentication.ts';
import type { Gate } from '../../src/api/access/contract.ts';
import { FOREVER } from '../../src/api/access/credentials/lifetimes.ts';
import { guardedCaller } from '../../src/api/access/guard/guarded-service.ts';
import { ApiPools } from '../../src/api/access/pools.ts';
import { webClock } from '../../src/client/remote/web-clock.ts';
import { DEFAULT_LIMITS } from '../../src/config/limits.ts';
import type { NodeService } from '../../src/node/contract.ts';
import type { Right } from '../../src/wire/access/grant.ts';

function hostOf(service: NodeService, monotonicMs = () => 0): Omit<GateOptions, 'secret'> {
  const platform = { timers: webClock().timers, clock: { monotonicMs, wallMs: Date.now } };
  return { service, platform, limits: DEFAULT_LIMITS };
}

/** Without a secret it admits every caller. */
export function gateOf(
  service: NodeService,
  { monotonicMs, ...options }: Partial<GateOptions> & { monotonicMs?(): number } = {},
): Gate {
  return new NodeGate({ ...hostOf(service, monotonicMs), secret: null, ...options });
}

/** Admits every caller with one right. */
export function gateWith(service: NodeService, right: Right): Gate {
  const holder = {
    kind: 'jwt',
    name: right,
    id: right,
    grant: { rights: [right] },
    expiresAt: null,
  } as const;
  return Object.defineProperty(gateOf(service), 'owner', {
    value: guardedCaller(
      { ...hostOf(service), pools: new ApiPools(DEFAULT_LIMITS) },
      holder,
      FOREVER,
      null,
    ),
  });
}
