/** `withDecoding`: makes `decode` the default of every call that returns rows. */
import type { Client } from './contract.ts';
import type { Decode } from './decode.ts';

/** Method names, indexed by the position of their options argument. */
const CALLS: readonly (readonly string[])[] = [
  ['begin'],
  ['txn', 'batch', 'transaction'],
  [
    'execute',
    'act',
    'run',
    'query',
    'queryOne',
    'queryOptional',
    'queryValue',
    'queryColumn',
    'stream',
    'live',
  ],
];

/**
 * Returns a client that shares the connection of `client` and uses `decode` by default. A call can
 * opt out with `decode: false`.
 *
 * @example
 * const db = withDecoding(node.client);
 */
export function withDecoding<C extends Partial<Client>>(client: C, decode: Decode = true): C {
  const calls = { ...(client as object) } as { [name: string]: (...args: unknown[]) => unknown };
  CALLS.forEach((names, at) => {
    for (const name of names) {
      const call = calls[name];
      if (!call) continue;
      calls[name] = (...args) => {
        const options = args[at] as { readonly decode?: Decode } | undefined;
        args[at] = { ...options, decode: options?.decode ?? decode };
        return call(...args);
      };
    }
  });
  const { database } = client;
  if (database) calls['database'] = (name) => withDecoding(database(name as string), decode);
  return calls as object as C;
}
