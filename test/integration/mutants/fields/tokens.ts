/** Mistakes in when a token is in force, and in what it reaches. */
import { type Mutant, nodes, type Runs } from '../mutant.ts';

function withTokens(faults?: readonly string[]): Runs {
  return nodes({ workloads: ['tokens'], ...(faults && { faults }), swarm: { access: 'secret' } });
}

/** `npm test` hunts the first. */
export const TOKENS: readonly Mutant[] = [
  {
    name: 'a revocation takes the name alone',
    file: 'src/state-machine/modules/tokens.ts',
    find: 'for (const each of [key, token.id])',
    put: 'for (const each of [key])',
    runs: withTokens(),
  },
  {
    name: 'the log takes a write whose token was revoked',
    file: 'src/state-machine/modules/tokens.ts',
    find: "if (id !== '' && records.committed(id, elapsed) === undefined) throw tokenEnded();",
    put: '',
    runs: withTokens(['isolate', 'clog', 'pause', 'slow']),
  },
  {
    name: 'a node that is behind refuses a new token',
    file: 'src/api/access/authentication.ts',
    find: '!table.isTrusted || table.get(id) === undefined',
    put: '!table.isTrusted',
    runs: withTokens(),
  },
  {
    name: 'a write goes into the log without its tables',
    file: 'src/api/access/guard/guard.ts',
    find: 'storedId + writtenTablesOf(holder.grant)',
    put: 'storedId',
    runs: withTokens(),
  },
  {
    name: 'a token ends at half of its life',
    file: 'src/state-machine/modules/tokens.ts',
    find: 'endsAt: elapsed + ttlMs,',
    put: 'endsAt: elapsed + ttlMs / 2,',
    runs: withTokens(),
  },
];
