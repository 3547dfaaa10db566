/**
 * Which paths belong to the protocols of other databases, and where their routes come from. Servers load them with the first
 * request; a Worker has them when its script asks.
 */
import { QuorliteError } from '../wire/error.ts';
import type { AnyRoute } from './route.ts';

/** A protocol beside our own. */
export interface Protocol {
  /** Asked of paths for which there is no route yet. */
  readonly paths: RegExp;
  /** What a Worker calls to have it. */
  readonly enabledBy: string;
}

/** rqlite's HTTP API. */
export const RQLITE: Protocol = {
  paths: /^\/(db\/(execute|query|request|backup|load)|boot|status|nodes|leader|remove|snapshot)$/,
  enabledBy: "enableRqlite() of 'quorlite/rqlite'",
};

const PROTOCOLS: readonly Protocol[] = [RQLITE];

type Load = () => Promise<{ readonly routes: readonly AnyRoute[] }>;
const loaders = new Map<Protocol, Load>();

/** For all nodes of this program. */
export function provideProtocol(protocol: Protocol, load: Load): void {
  loaders.set(protocol, load);
}

/** The protocol that has `path`. */
export function protocolAt(path: string): Protocol | undefined {
  return PROTOCOLS.find(({ paths }) => paths.test(path));
}

/** Throws `NOT_SUPPORTED` when nobody has provided them. */
export async function routesOf(protocol: Protocol): Promise<readonly AnyRoute[]> {
  const load = loaders.get(protocol);
  if (!load) throw new QuorliteError('NOT_SUPPORTED', `a Worker needs ${protocol.enabledBy}`);
  return (await load()).routes;
}
