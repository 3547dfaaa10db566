/** All mutants, by the field that they are in. */
import { AVAILABILITY } from './fields/availability.ts';
import { CORE } from './fields/core.ts';
import { DATABASES } from './fields/databases.ts';
import { DISKS } from './fields/disks.ts';
import { DRIVERS } from './fields/drivers.ts';
import { FOLLOWER_QUORUMS } from './fields/follower-quorums.ts';
import { LINKS } from './fields/links.ts';
import { LIVE_QUERIES } from './fields/live-queries.ts';
import { LOCAL_TRANSACTIONS } from './fields/local-transactions.ts';
import { LOG } from './fields/log.ts';
import { LONG_WRITES } from './fields/long-writes.ts';
import { MEMBERSHIP } from './fields/membership.ts';
import { MODULES } from './fields/modules.ts';
import { OBSERVERS } from './fields/observers.ts';
import { OFFLINE } from './fields/offline.ts';
import { PULLS } from './fields/pulls.ts';
import { READ_LEASES } from './fields/read-leases.ts';
import { READS } from './fields/reads.ts';
import { SESSIONS } from './fields/sessions.ts';
import { SHARING } from './fields/sharing.ts';
import { SHORT_KEYS } from './fields/short-keys.ts';
import { SNAPSHOTS } from './fields/snapshots.ts';
import { SUCCESSORS } from './fields/successors.ts';
import { TOKENS } from './fields/tokens.ts';
import { TRANSACTIONS } from './fields/transactions.ts';
import { UPGRADES } from './fields/upgrades.ts';
import type { Mutant } from './mutant.ts';

/** Mutants by field. */
export const FIELDS: { readonly [field: string]: readonly Mutant[] } = {
  core: CORE,
  log: LOG,
  snapshots: SNAPSHOTS,
  sessions: SESSIONS,
  'short-keys': SHORT_KEYS,
  reads: READS,
  'read leases': READ_LEASES,
  'follower quorums': FOLLOWER_QUORUMS,
  'live queries': LIVE_QUERIES,
  membership: MEMBERSHIP,
  modules: MODULES,
  transactions: TRANSACTIONS,
  'local transactions': LOCAL_TRANSACTIONS,
  'long writes': LONG_WRITES,
  tokens: TOKENS,
  observers: OBSERVERS,
  offline: OFFLINE,
  sharing: SHARING,
  pulls: PULLS,
  upgrades: UPGRADES,
  links: LINKS,
  disks: DISKS,
  databases: DATABASES,
  drivers: DRIVERS,
  successors: SUCCESSORS,
  availability: AVAILABILITY,
};

/** All of them, each with its field before its name. */
export const MUTANTS: readonly Mutant[] = Object.entries(FIELDS).flatMap(([field, mutants]) =>
  mutants.map((mutant) => ({ ...mutant, name: `${field}: ${mutant.name}` })),
);
