/** `quorlite doctor` checks for the machine: runtime, memory, clock, engine, ports and peers. */

import { formatHostPort, type HostPort } from '../../../config/address.ts';
import type { ConfiguredNode, ResolvedConfig } from '../../../config/resolved-config.ts';
import { formatBytes } from '../../../config/units.ts';
import { requireNode } from '../../../runtime/node/node-version.ts';
import { loadEngine } from '../../../runtime/servers/engine.ts';
import { machineMemory } from '../../../runtime/servers/system.ts';
import type { QuorliteError } from '../../../util/error.ts';
import { requirePermission } from '../../../util/permissions.ts';
import { isFree } from '../dev/ports.ts';
import { reasonOf } from '../errors.ts';
import { fetchWithTimeout } from '../fetch-with-timeout.ts';
import { type Finding, finding } from './finding.ts';

const PEER_TIMEOUT_MS = 2000;
/** `Date` headers have a resolution of one second, so a smaller skew is not significant. */
const SKEW_MS = 2500;

/** Memory that a node needs apart from the database: two engine instances at their limits. */
const MEMORY_MIN = 768 * 1024 * 1024;

/** 2024-01-01. An earlier time means that the clock was never set. */
const CLOCK_MIN = 1_704_067_200_000;

export function checkRuntime(): Finding {
  const detail = `Node.js ${process.versions.node}, ${process.platform} ${process.arch}`;
  try {
    requireNode();
  } catch (error) {
    return finding('runtime', 'fail', detail, (error as QuorliteError).hint);
  }
  return finding('runtime', 'ok', detail);
}

export function checkMemory(): Finding {
  const bytes = machineMemory();
  if (bytes === null)
    return finding('memory', 'warn', 'unknown', 'on Deno, run with -S=systemMemoryInfo');
  return bytes < MEMORY_MIN
    ? finding(
        'memory',
        'warn',
        `${formatBytes(bytes)} in this machine`,
        'provide at least 1 GiB of memory',
      )
    : finding('memory', 'ok', `${formatBytes(bytes)} in this machine`);
}

/** Checks that the wall clock is set and advances with the monotonic clock. */
export async function checkClock(): Promise<Finding> {
  const wall = Date.now();
  const monotonic = performance.now();
  await new Promise((resolve) => setTimeout(resolve, 100));
  const drift = Math.abs(Date.now() - wall - (performance.now() - monotonic));
  const now = new Date(wall).toISOString();
  if (wall < CLOCK_MIN) {
    return finding('clock', 'fail', `the system time is ${now}`, 'set the clock, and run NTP');
  }
  return drift > 20
    ? finding('clock', 'warn', `${now}; it jumped ${Math.round(drift)} ms just now`, 'run NTP')
    : finding('clock', 'ok', now);
}

export async function checkEngine(engine: ResolvedConfig['engine']): Promise<Finding> {
  try {
    const begin = performance.now();
    const { id } = await loadEngine(engine);
    const ms = (performance.now() - begin).toFixed(0);
    return finding('engine', 'ok', `${id.name} ${id.version}, ${id.hash.slice(0, 16)}…, ${ms} ms`);
  } catch (error) {
    return finding('engine', 'fail', reasonOf(error), 'reinstall the package: npm ci');
  }
}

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
      const { openNodeTls } = await import('../../../runtime/tls/secure-driver.ts');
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
    requirePermission('net', text);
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
