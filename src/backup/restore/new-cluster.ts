/** Bootstraps a replayed backup as a single-voter cluster that rejects the old members. */

import {
  clockWarnings,
  createSuccessor,
  dropAll,
  type FirstNode,
  type Predecessor,
} from '../../node/recovery/create-successor.ts';
import { familyOf } from '../../node/recovery/successor-cluster.ts';
import type { RestorePoint } from '../../node/restore-contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { tokens } from '../../state-machine/modules/tokens.ts';
import { webhooks } from '../../state-machine/modules/webhooks.ts';
import { badRequest } from '../../util/error.ts';
import { listChains } from '../format/catalog.ts';
import { findLaterMoves } from './later-moves.ts';
import { type Replayed, type ReplayOptions, replay } from './replay.ts';

export type ReplayedCluster = Replayed & Predecessor;

/** The first node of the new cluster. It uses the replay's checkpoint store. */
export interface BootstrapOptions extends Omit<FirstNode, 'snapshots'> {
  /** Drops webhooks, so that a clone does not notify the original's receivers. */
  readonly withoutWebhooks?: boolean | undefined;
  /** Fails if the backup has webhooks, because only the operator knows whether the new cluster is a clone. */
  readonly refusesWebhooks?: boolean | undefined;
  /** Retains tokens, although some may have been revoked since the backup. */
  readonly withTokens?: boolean | undefined;
}

/** Like `replay`, and adds what the store knows of the time after `point`. */
export async function replayCluster(
  options: ReplayOptions,
  point: RestorePoint,
): Promise<ReplayedCluster> {
  const replayed = await replay(options, point);
  const { machine, report } = replayed;
  try {
    const all = await listChains(options.store, familyOf(report.cluster), []);
    const warnings = [...report.warnings, ...clockWarnings(machine, options.platform)];
    const moves = await findLaterMoves(options, replayed, all, warnings);
    return {
      ...replayed,
      report: { ...report, warnings },
      identity: { cluster: Number.parseInt(report.cluster, 16) },
      lastIndex: Math.max(report.index, ...all.map(({ end }) => end.index)),
      moves,
    };
  } catch (error) {
    machine.close();
    throw error;
  }
}

/** Resolves to the id of the new cluster. Throws `BAD_REQUEST` for refused webhooks. */
export function bootstrapFromReplay(
  replayed: ReplayedCluster,
  options: BootstrapOptions,
): Promise<string> {
  const { machine, snapshots } = replayed;
  if (options.refusesWebhooks && [...machine.databases.all()].some(hasWebhooks)) {
    throw badRequest(
      'the backup has webhooks, which the restored cluster would call',
      'nothing was changed; add --with-webhooks if it replaces the original, or --without-webhooks for a copy',
    );
  }
  if (options.withoutWebhooks)
    for (const database of machine.databases.all()) dropAll(database, webhooks);
  if (!options.withTokens) dropAll(machine, tokens);
  return createSuccessor(replayed, { ...options, snapshots });
}

function hasWebhooks({ modules }: StateMachine): boolean {
  return modules?.recordsIfAny(webhooks)?.isEmpty === false;
}

/** The ids of the API tokens in a state that have not expired by the wall-clock time `now`. */
export function validTokens({ modules, elapsed, wall }: StateMachine, now: number): Set<string> {
  const present = elapsed + Math.max(0, now - wall);
  const ids = new Set<string>();
  for (const [, { id, endsAt }] of modules?.recordsIfAny(tokens)?.all() ?? [])
    if (endsAt > present) ids.add(id);
  return ids;
}
