/** Keeps the users of a standalone database out while its sharing definition is not the deployed one. */

import { QuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';
import type { ObjectNode } from './object-server.ts';

const RETRY_MS = [1000, 60_000] as const;

/**
 * `deploy` never rejects, and resolves to whether the deployed rules are in force. Until they are, refused calls repeat it,
 * because waiting devices may keep the object from ever starting again.
 */
export async function deployOrStopUsers(
  { service, platform }: ObjectNode,
  deploy: () => Promise<boolean>,
): Promise<void> {
  const pulls = service.inside!.pulls!;
  let failures = 0;
  let retryAt = Infinity;

  async function attempt(): Promise<void> {
    retryAt = Infinity;
    const isInForce = await deploy();
    pulls.refuseUsers = isInForce ? undefined : refuseUsers;
    retryAt = platform.clock.monotonicMs() + backoff(RETRY_MS, ++failures);
  }

  function refuseUsers(): QuorliteError {
    if (platform.clock.monotonicMs() >= retryAt) void attempt();
    // Users must not see the reason, which may name unshared tables.
    return new QuorliteError(
      'NOT_READY',
      'the deployed sharing definition is not in force, so actions and pulls wait',
      {
        hint: "nothing was applied; an operator must deploy a valid definition with a higher version. The Worker's log has the reason",
        outcome: 'not-applied',
      },
    );
  }

  await attempt();
}
