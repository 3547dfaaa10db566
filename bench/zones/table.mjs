/** The rows of `zones.mjs`, and their goals. */

export const LOADS = ['checkout', 'page', 'insert', 'mix'];

/** The number of callers in a zone. Quorlite's leader and PostgreSQL's primary are in zone 1. */
export const PLACEMENTS = {
  '1 beside the leader': (zone) => (zone === 1 ? 1 : 0),
  '1 in another zone': (zone) => (zone === 2 ? 1 : 0),
  '2 in each zone': () => 2,
  '16 in each zone': () => 16,
};

/**
 * Quorlite's throughput over PostgreSQL's, in the order of `PLACEMENTS`. Four rows have no goal: without a lease, a
 * linearizable read needs a round trip, which a caller beside PostgreSQL's primary saves.
 */
const GOALS = {
  checkout: [1.5, 2, 2, 2],
  page: [undefined, 1, undefined, 2],
  insert: [1, 1.5, 1.3, 2.5],
  mix: [undefined, 1.2, undefined, 2],
};
const GOALS_WITH_LEASES = {
  checkout: [1.3, 2, 2, 2],
  page: [10, 10, 10, 10],
  insert: [0.9, 0.9, 0.9, 2],
  mix: [3, 3, 3, 3],
};

/** The published variants: the name of a section of `figures.mjs`, with its label and options. */
export const VARIANTS = {
  'zones-kysely': ['Kysely', '--orm kysely'],
  'zones-prisma': ['Prisma', '--orm prisma'],
  'zones-bun': ['Bun', '--runtime bun'],
  'zones-deno': ['Deno', '--runtime deno'],
  'zones-five': ['Five zones', '--nodes 5'],
  'zones-far': ['30 ms between zones', '--delay-ms 30'],
  'zones-large': ['Data of ten times the cache', '--cache-mib 8'],
};

export function goalOf(load, placement, hasLeases) {
  return (hasLeases ? GOALS_WITH_LEASES : GOALS)[load][Object.keys(PLACEMENTS).indexOf(placement)];
}

export function rowName(load, placement, hasLeases) {
  return `${load}${hasLeases ? ' with leases' : ''}, ${placement}`;
}
