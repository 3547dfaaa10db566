import { openNode } from '../../node/service.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import { nodeSettings } from '../node-settings.ts';
import type { Core, CoreParts } from './core.ts';
import { createBrowserDialer, isTabUrl, tabRaftAddress } from './links/peers.ts';
import { acceptGated, gatedDialer } from './storage/gated-links.ts';
import { seatAddress } from './storage/places.ts';
import { tellApplied } from './tabs/applied-channel.ts';

export function openMember(parts: CoreParts): Core {
  const { config, platform, logger, engine, openThreads, storage, tabs } = parts;
  const { node: resolved, links: brought } = config;
  const url = resolved.advertise;
  const accept = acceptGated(storage, (link, remote) => transport.accept(link, remote));
  const open = brought && { suffix: brought.suffix, links: brought.open(url, accept) };
  const transport = createLinkTransport({
    dialer: gatedDialer(createBrowserDialer(tabs, open ?? null), storage),
    platform,
    secret: resolved.secretRaft,
    logger,
    limits: transportLimits(resolved.limits),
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
