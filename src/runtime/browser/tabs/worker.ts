/** Entry point of the worker that runs a web page's node. */
import { asQuorliteError } from '../../../wire/error.ts';
import { type BrowserNodeConfig, nodeInfo, resolveBrowserConfig } from '../config.ts';
import { PageLinks } from '../links/link-bridge.ts';
import { type Contender, contendForNode } from './takeover.ts';
import { errorData, type FromWorker, notInThisTab, type ToWorker } from './worker-messages.ts';

const worker = globalThis as unknown as {
  postMessage(message: FromWorker, transfer?: Transferable[]): void;
  onmessage: ((event: MessageEvent<ToWorker>) => void) | null;
};

let contender: Contender | null = null;
let pageLinks: PageLinks | null = null;

function start(config: BrowserNodeConfig, suffix: string | null): void {
  if (suffix !== null) {
    pageLinks = new PageLinks(suffix, (asked, transfer) => worker.postMessage(asked, transfer));
  }
  const resolved = resolveBrowserConfig({ ...config, links: pageLinks ?? undefined });
  worker.postMessage({ type: 'resolved', about: nodeInfo(resolved) });
  contender = contendForNode(resolved, {
    waiting: () => worker.postMessage({ type: 'waiting' }),
    running: () => worker.postMessage({ type: 'running' }),
    stopped: (error, again) =>
      worker.postMessage({ type: 'stopped', error: error && errorData(error), again }),
  });
}

function hash(call: number): void {
  try {
    if (!contender?.node) throw notInThisTab();
    worker.postMessage({ type: 'hash', call, answer: contender.node.service.databaseHash() });
  } catch (error) {
    worker.postMessage({ type: 'hash', call, answer: errorData(asQuorliteError(error)) });
  }
}

worker.onmessage = ({ data }) => {
  switch (data.type) {
    case 'start':
      try {
        start(data.config, data.links);
      } catch (error) {
        worker.postMessage({
          type: 'stopped',
          error: errorData(asQuorliteError(error)),
          again: null,
        });
      }
      return;
    case 'acceptLink':
      pageLinks?.accept(data);
      return;
    case 'serve':
      contender?.serve(data.port);
      return;
    case 'hash':
      hash(data.call);
      return;
    case 'shutdown':
      void contender?.shutdown();
  }
};
