/**
 * The entry point of worker threads on Node, Deno and Bun. A thread runs long reads or applies slow
 * entries.
 */
import { parentPort } from 'node:worker_threads';
import { withFastReads } from '../../../wasm/fast/engine.ts';
import { loadUnmeteredFastModule } from '../../../wasm/load/node.ts';
import type { ToThread } from '../../../wasm/reader-thread/protocol.ts';
import { createReaderThread } from '../../../wasm/reader-thread/serve.ts';
import type { ToApplier } from '../../node/replica/apply-protocol.ts';
import { checkInThread } from '../../state-machine/reads/prepare.ts';
import { must } from '../../util/assert.ts';
import { createSystemEntropy } from '../entropy.ts';
import { openApplier } from './apply-thread.ts';
import { threadScratch } from './open-scratch.ts';

const port = must(parentPort);
const entropy = createSystemEntropy();
const read = createReaderThread({
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  random: (out) => entropy.fill(out),
  send: (message) => port.postMessage(message),
  check: checkInThread,
  speedUp: (engine) => withFastReads(engine, loadUnmeteredFastModule),
  scratchFor: threadScratch,
});
let apply: Awaited<ReturnType<typeof openApplier>>;

port.on('message', (message: ToThread | ToApplier) => {
  if (message.op === 'apply') apply(message);
  else if (message.op === 'load-applier') void load(message);
  else read(message);
});

async function load(message: Extract<ToApplier, { op: 'load-applier' }>): Promise<void> {
  apply = await openApplier(message, (response, moved = []) => port.postMessage(response, moved));
  port.postMessage({ op: 'ready' });
}
