/** Adds a `SchemaCheck` to the replica of a shared device. */
import { type SchemaCheck, schemaCheckOf } from '../../../../observer/schema-check.ts';
import type { SyncLink } from './link.ts';
import { type SharedOptions, SharedReplica } from './replica.ts';

/**
 * After `refresh`, a device sends no waiting pull until it has committed a newer one. The next waiting pull therefore
 * shows that it has caught up.
 */
export function openCheckedReplica(
  options: SharedOptions,
): SharedReplica & { readonly checkSchema: SchemaCheck } {
  const { link, platform } = options;
  let waitingPulls = 0;
  let isAwaited = false;
  let isPulling = false;
  const counted: SyncLink = {
    get subject() {
      return link.subject;
    },
    get hasOtherUser() {
      return link.hasOtherUser;
    },
    get status() {
      return link.status;
    },
    pull(request, waits, done) {
      if (waits && isAwaited) {
        isAwaited = false;
        waitingPulls++;
        platform.timers.soon(() => replica.watchers.changed());
      }
      isPulling = true;
      const cancel = link.pull(request, waits, (error, part) => {
        isPulling = false;
        done(error, part);
      });
      return () => {
        isPulling = false;
        cancel();
      };
    },
    upload: (operation, done) => link.upload(operation, done),
    wake: () => link.wake(),
    close: () => link.close(),
  };
  const replica = new SharedReplica({ ...options, link: counted });
  const checkSchema = schemaCheckOf({
    download: replica.download,
    whenCurrent(done) {
      const before = waitingPulls;
      const isOver = (): boolean => waitingPulls > before || replica.failure !== null;
      isAwaited = true;
      replica.refresh(null);
      // The connection may have returned during a backoff that outlasts the call.
      if (replica.connectionError !== null) replica.wake();
      return replica.watchers.watch(() => isOver() && done());
    },
    // The error of an earlier pull remains until the next one has a response, which may be slow.
    isOffline: () => replica.connectionError !== null && !isPulling,
    waiting: () => replica.waiting(),
  });
  return Object.assign(replica, { checkSchema });
}
