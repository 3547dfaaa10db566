/** Access checks for pulls. A pull is for the JWT's subject, and ends with the JWT. */
import { QuorliteError } from '../../../util/error.ts';
import { userOf } from '../../stream/uploads.ts';
import type { Caller } from '../contract.ts';
import { SYNC_READS_PER_SLICE, SYNC_UNIT_BYTES } from '../sync-limits.ts';
import { type Guard, thrownBy } from './guard.ts';

/** A pull above the token's rate is delayed, because a busy group is not the device's fault. */
const PAUSE_MS = 50;

export function guardedPull(guard: Guard): NonNullable<Caller['pull']> {
  const { service, platform } = guard.context;
  let user: string | undefined;
  const worked = (): void => guard.share?.charge('reads', SYNC_READS_PER_SLICE);

  return ({ database, body, waitMs }, done) => {
    let isOver = false;
    let stop: (() => void) | undefined;
    const unwatch = guard.lifetime.onEnd((error) => finish(error, null));

    function cancel(): void {
      isOver = true;
      unwatch();
      stop?.();
    }

    function finish(error: QuorliteError | null, part: Uint8Array | null): void {
      if (isOver) return;
      cancel();
      // `onEnd` may be a second late.
      const refusal = error ?? thrownBy(() => guard.needs('sync'));
      guard.audit('all', { op: 'pull' }, refusal, database);
      done(refusal, refusal ? null : part);
    }

    function start(): void {
      guard.needs('sync');
      guard.databases.check(database);
      const pulls = service.inside?.pulls;
      if (!pulls) throw new QuorliteError('NOT_SUPPORTED', 'this node serves no shared data');
      if (guard.share?.take('reads') === false) {
        const timer = platform.timers.after(PAUSE_MS, attempt);
        stop = () => platform.timers.cancel(timer);
        return;
      }
      guard.share?.charge('reads', Math.floor(body.length / SYNC_UNIT_BYTES));
      user ??= userOf(guard);
      stop = pulls.pull(
        { database, subject: guard.holder.name, user, body, waitMs, worked },
        finish,
      );
    }

    function attempt(): void {
      const refusal = thrownBy(start);
      if (refusal) finish(refusal, null);
    }

    attempt();
    return cancel;
  };
}
