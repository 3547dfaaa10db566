/** A member of a cluster in a page or worker, with its transport. Loaded only where there is one. */
import { openNode } from '../../node/service.ts';
import { Late } from '../../platform/late.ts';
import type { Transport } from '../../transport/contract.ts';
import { LateTransport } from '../../transport/late-transport.ts';
import { transportLimits } from '../../transport/limits.ts';
import type { createLinkTransport, LinkTransportOptions } from '../../transport/link-transport.ts';
import { QuorliteError } from '../../wire/error.ts';
import { nodeSettings } from '../node-settings.ts';
import type { ResolvedBrowserConfig } from './config.ts';
import type { Core, CoreCode, CoreParts } from './core.ts';
import { createBrowserDialer, isTabUrl, tabRaftAddress } from './links/peers.ts';
import { acceptGated, gatedDialer } from './storage/gated-links.ts';
import { seatAddress } from './storage/places.ts';
import { tellApplied } from './tabs/applied-channel.ts';

/** What only a node needs that is not alone or not new. */
type LateCompany = Late<typeof import('../../node/company.ts')>;

/** Loads what opens the member of this configuration. */
export async function loadMember(config: ResolvedBrowserConfig): Promise<CoreCode> {
  const company: LateCompany = new Late(() => import('../../node/company.ts'));
  const createTransport = isAlone(config) ? null : await loadTransport(company);
  return {
    open: (parts) => openMember(parts, createTransport, company),
    // Log and checkpoint may have something of a module.
    loadMore: () => company.get(),
  };
}

/** Nobody is a peer and nobody can come in: only a member that is added can make a connection. */
function isAlone({ node, links }: ResolvedBrowserConfig): boolean {
  const { id, nodes, advertise } = node;
  return advertise === '' && links === undefined && nodes.every((other) => other.id === id);
}

type CreateTransport = typeof createLinkTransport;

/** With what the node needs by the time that the transport has a peer. */
async function loadTransport(company: LateCompany): Promise<CreateTransport> {
  const transport = import('../../transport/link-transport.ts');
  const [{ createLinkTransport }] = await Promise.all([transport, company.get()]);
  return createLinkTransport;
}

/** `createTransport` is null when it is loaded as soon as there is a peer. */
function openMember(
  parts: CoreParts,
  createTransport: CreateTransport | null,
  company: LateCompany,
): Core {
  const { config, platform, logger, engine, openThreads, storage, tabs } = parts;
  const { node: resolved, links: brought } = config;
  const url = resolved.advertise;
  const accept = acceptGated(storage, (link, remote) => transport.accept(link, remote));
  const open = brought && { suffix: brought.suffix, links: brought.open(url, accept) };
  const own: LinkTransportOptions = {
    dialer: gatedDialer(createBrowserDialer(tabs, open ?? null), storage),
    platform,
    secret: resolved.secretRaft,
    logger,
    limits: transportLimits(resolved.limits),
  };
  const transport: Transport =
    createTransport?.(own) ??
    new LateTransport({
      load: async () => (await loadTransport(company))(own),
      logger,
      after: (ms, run) => platform.timers.after(ms, run),
    });
  const service = openNode({
    ...nodeSettings(resolved),
    url,
    nodes: new Map(resolved.nodes.map((node) => [node.id, node.url])),
    platform,
    logger,
    engine,
    storage,
    transport,
    openThreads,
    company: () => company.here ?? notYet(),
    live: () => import('../../node/live/tracked-reads.ts'),
    async seldom() {
      const [seldom] = await Promise.all([import('../../node/operators-late.ts'), company.get()]);
      return seldom;
    },
  });
  const endTelling = tellApplied(seatAddress(config.storage), service);
  return {
    service,
    stopListening: isTabUrl(url) ? tabs.listen(tabRaftAddress(url), accept) : () => {},
    close() {
      endTelling();
      open?.links.close();
    },
  };
}

function notYet(): never {
  throw new QuorliteError('NOT_READY', 'the code for this feature is not loaded yet', {
    hint: 'try again in a moment',
  });
}
