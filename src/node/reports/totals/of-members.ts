/** Collects the statement totals of all members for the console, which can reach only one node. It needs no leader. */
import type { Node } from '../../node.ts';
import { type SlowQuery, worstOfNodes } from './contract.ts';

const PEER_TIMEOUT_MS = 2000;

export interface ClusterQueries {
  readonly queries: readonly (SlowQuery & { readonly node: number })[];
  /** The members that did not respond, or keep no totals. */
  readonly missing: readonly number[];
}

export async function queriesOfMembers(
  node: Node,
  own: readonly SlowQuery[],
): Promise<ClusterQueries> {
  const self = node.options.node;
  const others = node.status().members.filter(({ id, asleep }) => id !== self && !asleep);
  const lists = await Promise.all(others.map(({ id }) => ask(node, id)));
  const known = others.map(({ id }, i) => ({ node: id, queries: lists[i] ?? [] }));
  return {
    queries: worstOfNodes([{ node: self, queries: own }, ...known]),
    missing: others.filter((_, i) => lists[i] === undefined).map(({ id }) => id),
  };
}

/** A member without totals responds with its running statements. */
function ask({ peers, requests }: Node, member: number): Promise<SlowQuery[] | undefined> {
  const { promise, resolve } = Promise.withResolvers<SlowQuery[] | undefined>();
  const replica = peers.byNode(member)?.hello?.replica;
  if (replica === undefined) resolve(undefined);
  else
    requests.ask(replica, { op: 'statements', totals: true }, PEER_TIMEOUT_MS, (_, response) =>
      resolve((response as { queries?: SlowQuery[] } | null)?.queries),
    );
  return promise;
}
