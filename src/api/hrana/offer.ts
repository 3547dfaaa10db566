/** Which WebSocket upgrades ask for Hrana, and which version they get. */
import { QuorliteError } from '../../wire/error.ts';
import { MAIN } from '../database-name.ts';

/** Best first. */
const SUBPROTOCOLS = ['hrana3', 'hrana2', 'hrana1'];

/** What a client of libSQL asks for when it connects. */
export interface HranaOffer {
  /** The path of the node, such as '' or `/db`. */
  readonly basePath: string;
  readonly database: string;
  /** Undefined when none of those offered is spoken here. */
  readonly protocol: string | undefined;
}

/** Undefined without a subprotocol of Hrana: at `/` a program that mounts a node may have WebSockets of its own. */
export function hranaOffer(
  path: string,
  header: (name: string) => string | null,
): HranaOffer | undefined {
  const offered = (header('sec-websocket-protocol') ?? '').split(',').map((name) => name.trim());
  if (!offered.some((name) => name.startsWith('hrana'))) return undefined;
  const [end, named = MAIN] = /(?:\/databases\/([^/]+))?\/?$/.exec(path)!;
  return {
    basePath: path.slice(0, path.length - end.length),
    database: named === MAIN ? (header('x-namespace') ?? MAIN) : named,
    protocol: SUBPROTOCOLS.find((name) => offered.includes(name)),
  };
}

/** Throws `BAD_REQUEST` for an offer without a version in common. */
export function requireVersion(offer: HranaOffer | undefined): void {
  if (offer === undefined || offer.protocol !== undefined) return;
  const message = `unsupported Hrana version: offer one of ${SUBPROTOCOLS.join(', ')}`;
  throw new QuorliteError('BAD_REQUEST', message);
}
