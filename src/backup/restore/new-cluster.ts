/** Bootstraps a replayed backup as a single-voter cluster that rejects the old members. */

import { beginLog, settled, successorIdentity } from '../../node/recovery/successor-cluster.ts';
import { formatId } from '../../node/reports/format-id.ts';
import type { Platform } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { replaceMissingEngine } from '../../state-machine/database/engines.ts';
import type { RecordModule } from '../../state-machine/modules/contract.ts';
import {
  type RecordsOf,
  raiseFencingTokens,
  raiseVolatileVersions,
  restartFeed,
} from '../../state-machine/modules/restore/fences.ts';
import { restore } from '../../state-machine/modules/restore/state.ts';
import { tokens } from '../../state-machine/modules/tokens.ts';
import { epochs, NO_EPOCH } from '../../state-machine/modules/volatile.ts';
import { webhooks } from '../../state-machine/modules/webhooks.ts';
import { writeLocks } from '../../state-machine/modules/write-locks.ts';
import type { IdentityStore, LogStore } from '../../storage/contract.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { soleVoter } from '../../wire/membership.ts';
import { END_DRAFT } from '../../wire/modules/databases.ts';
import { RESERVED_VERSIONS } from '../../wire/modules/volatile.ts';
import * as Since from '../../wire/since.ts';
import { applyAt, fastForward, indexFloor, recordsIn, versionFloor } from './fast-forward.ts';
import { idleDraft } from './find-database.ts';
import { orphanLocks, renewVersions } from './module-records.ts';
import type { Replayed } from './replay.ts';

/** Version reservations of volatile caches that may have been made after the backup's end. */
const LOST_RESERVATIONS = 16;

/** The first node of the new cluster. It uses the replay's checkpoint store. */
export interface BootstrapOptions {
  readonly node: number;
  readonly url: string;
  readonly platform: Platform;
  readonly identity: IdentityStore;
  readonly log: LogStore;
  /** Drops webhooks, so that a clone does not notify the original's receivers. */
  readonly withoutWebhooks?: boolean | undefined;
  /** Retains tokens, although some may have been revoked since the backup. */
  readonly withTokens?: boolean | undefined;
}

/** Resolves to the id of the new cluster. */
export async function bootstrapFromReplay(
  replayed: Replayed,
  options: BootstrapOptions,
): Promise<string> {
  const { machine, snapshots, report } = replayed;
  const { node, url, platform, log } = options;
  replaceMissingEngine(machine);
  await cancelRestores(machine, platform.clock.wallMs());
  const first = { index: indexFloor(machine), term: machine.applied.term + 1 };
  for (const database of machine.databases.all()) {
    if (machine.level >= Since.modules) renewModules(database, first.index);
    if (options.withoutWebhooks) dropAll(database, webhooks);
  }
  if (!options.withTokens) dropAll(machine, tokens);
  dropAll(machine, writeLocks);
  const identity = successorIdentity({ cluster: Number.parseInt(report.cluster, 16) }, platform);
  const membership = soleVoter({ replica: identity.replica, node, url });
  const cut = machine.cut(snapshots.newest!.index, membership);
  Object.assign(cut.meta, first);
  await settled((done) => snapshots.write(cut, (work) => platform.timers.soon(work), done, 0));
  await beginLog(log, first);
  options.identity.save(identity);
  return formatId(identity.cluster);
}

/**
 * Advances the clock, and cancels the restores and the fork that were in progress. Other databases stay closed: the new
 * leader expires their records.
 */
async function cancelRestores(main: StateMachine, now: number): Promise<void> {
  for (const database of main.databases.all())
    if (database === main || database.modules?.recordsIfAny(restore)?.isEmpty === false)
      await fastForward(database, now);
  const draft = idleDraft(main);
  if (draft !== undefined)
    await applyAt(main, now, { op: 'call', code: END_DRAFT.code, params: [draft, null] });
}

/** The ids of the API tokens in a state that have not expired by the wall-clock time `now`. */
export function validTokens({ modules, elapsed, wall }: StateMachine, now: number): Set<string> {
  const present = elapsed + Math.max(0, now - wall);
  const ids = new Set<string>();
  for (const [, { id, endsAt }] of modules?.recordsIfAny(tokens)?.all() ?? [])
    if (endsAt > present) ids.add(id);
  return ids;
}

function dropAll<V>(machine: StateMachine, module: RecordModule<V>): void {
  const records = machine.modules?.recordsIfAny(module);
  for (const [name] of [...(records?.all() ?? [])]) records?.put(name, null);
}

function renewModules(machine: StateMachine, index: LogIndex): void {
  const recordsOf: RecordsOf = (module) => {
    const records = recordsIn(machine, module);
    return { get: (key) => records.get(key), set: (key, value) => records.put(key, value) };
  };
  const version = versionFloor(machine);
  if (machine.database.id === MAIN_ID) {
    const [, , ceiling] = recordsOf(epochs).get('') ?? NO_EPOCH;
    recordsOf(epochs).set('', [0, 0, ceiling + LOST_RESERVATIONS * RESERVED_VERSIONS]);
    raiseVolatileVersions(recordsOf, version);
  }
  raiseFencingTokens(recordsOf, version);
  orphanLocks(machine);
  renewVersions(machine, version);
  restartFeed(recordsOf, index);
}
