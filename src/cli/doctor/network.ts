/** `quorlite doctor` checks for the network: ports, peer reachability and clock skew. */
import { formatHostPort, type HostPort } from '../../config/address.ts';
import type { ConfiguredNode, ResolvedConfig } from '../../config/resolved-config.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { isFree } from '../dev/ports.ts';
import { fetchWithTimeout } from '../fetch-with-timeout.ts';
import { type Finding, finding, reasonOf } from './finding.ts';

const PEER_TIMEOUT_MS = 2000;
/** `Date` headers have a resolution of one second, so a smaller skew is not significant. */
const SKEW_MS = 2500;

export async function checkPorts(config: ResolvedConfig): Promise<Finding[]> {
  const addresses = [config.listen, config.listenRaft].filter(
    (address): address is HostPort => address !== null && address.port !== 0,
  );
  return Promise.all(addresses.map((address) => checkPort(address)));
}

export async function checkPeers(config: ResolvedConfig): Promise<Finding[]> {
  let send = fetch;
  try {
    if (config.tls) {
      const { openNodeTls } = await import('../../runtime/tls/secure-driver.ts');
      send = (await openNodeTls(config)).fetch;
    }
  } catch (error) {
    return [finding('tls', 'fail', reasonOf(error), (error as QuorliteError).hint)];
  }
  const peers = config.nodes.filter((node) => node.id !== config.id);
  return Promise.all(peers.map((peer) => checkPeer(peer, send)));
}

async function checkPort(address: HostPort): Promise<Finding> {
  const text = formatHostPort(address);
  try {
    if (await isFree(address.port, address.host)) return finding('port', 'ok', `${text} is free`);
  } catch (error) {
    return finding('port', 'fail', reasonOf(error), 'listen on an address of this machine');
  }
  const ours = await fetchWithTimeout(`http://${text}/livez`, PEER_TIMEOUT_MS, async (response) =>
    response.headers.get('content-type')?.includes('json'),
  ).catch(() => false);
  return ours
    ? finding('port', 'warn', `${text} is in use, probably by a running Quorlite node`)
    : finding('port', 'fail', `${text} is in use by another program`, 'stop it, or set listen');
}

async function checkPeer(peer: ConfiguredNode, send: typeof fetch): Promise<Finding> {
  const name = `node ${peer.id}`;
  try {
    return await fetchWithTimeout(
      `${peer.url}/livez`,
      PEER_TIMEOUT_MS,
      (response) => checkResponse(peer, response),
      {},
      send,
    );
  } catch (error) {
    const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
    const reason = reasonOf(cause);
    const fix = /certificate/.test(reason)
      ? 'compare the tls configuration of both nodes'
      : 'start it, or open the port';
    return finding(name, 'warn', `${peer.url}: ${reason}`, fix);
  }
}

async function checkResponse(peer: ConfiguredNode, response: Response): Promise<Finding> {
  const name = `node ${peer.id}`;
  const health = (await response.text()).slice(0, 200);
  const date = Date.parse(response.headers.get('date') ?? '');
  const skew = Number.isNaN(date) ? 0 : Date.now() - date;
  if (!response.ok)
    return finding(name, 'warn', `${peer.url} responds with HTTP ${response.status}: ${health}`);
  if (Math.abs(skew) > SKEW_MS) {
    const detail = `${peer.url}: its clock differs by about ${Math.round(skew / 1000)} s`;
    return finding(name, 'warn', detail, 'run NTP on both machines');
  }
  return finding(name, 'ok', `${peer.url} is reachable`);
}
