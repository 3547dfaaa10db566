/**
 * Which paths belong to the protocols of other databases, and where their routes come from. Servers load them with the first
 * request; a Worker has them when its script asks.
 */

import type { Link, LinkEvents } from '../platform/links.ts';
import type { DoorName } from '../telemetry/monitor.ts';
import { QuorliteError } from '../wire/error.ts';
import type { ApiContext, Call } from './context.ts';
import type { HranaOffer } from './hrana/offer.ts';
import type { Answer } from './messages.ts';
import type { AnyRoute } from './route.ts';
import type { Hrana1Type } from './route-description.ts';

/** A protocol beside our own. */
export interface Protocol {
  readonly name: DoorName;
  /** Asked of paths for which there is no route yet. */
  readonly paths: RegExp;
  /** What a Worker calls to have it. */
  readonly enabledBy: string;
}

/** rqlite's HTTP API. */
export const RQLITE: Protocol = {
  name: 'rqlite',
  paths: /^\/(db\/(execute|query|request|backup|load)|boot|status|nodes|leader|remove|snapshot)$/,
  enabledBy: "enableRqlite() of 'quorlite/rqlite'",
};

/** libSQL's protocol. */
export const HRANA: Protocol = {
  name: 'hrana',
  paths:
    /^\/(v[23]|v\d+(-protobuf)?\/(pipeline|cursor)|health|version|dump|info|(export|sync)(\/\d+)+|(wal_log\.ReplicationLog|proxy\.Proxy)\/\w+)$/,
  enabledBy: "enableLibsql() of 'quorlite/libsql'",
};

/** The requests of Hrana 1 over HTTP, and the field that identifies the body of each. */
export const HRANA_1_FIELDS = { execute: 'stmt', batch: 'batch' } as const;

const PROTOCOLS: readonly Protocol[] = [RQLITE, HRANA];

type Load = () => Promise<{
  readonly routes: readonly AnyRoute[];
  /** Takes a WebSocket. */
  accept?(api: ApiContext, link: Link, offer: HranaOffer): LinkEvents;
  /** Serves a request of Hrana 1, whose paths belong to the HTTP API. Never rejects. */
  answerVersion1?(call: Call<unknown>, type: Hrana1Type): Promise<Answer>;
}>;
const loaders = new Map<Protocol, Load>();

/** For all nodes of this program. */
export function provideProtocol(protocol: Protocol, load: Load): void {
  loaders.set(protocol, load);
}

/** The protocol that has `path`. */
export function protocolAt(path: string): Protocol | undefined {
  return PROTOCOLS.find(({ paths }) => paths.test(path));
}

/** Throws `NOT_SUPPORTED` when nobody has provided its code. */
export function loaderOf(protocol: Protocol): Load {
  const load = loaders.get(protocol);
  if (!load) throw new QuorliteError('NOT_SUPPORTED', `a Worker needs ${protocol.enabledBy}`);
  return load;
}
