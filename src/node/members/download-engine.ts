/** A new node in a web page downloads the previous engine when a cluster that still runs it refuses the node (decision 0050). */
import { namesPrevious } from '../../../wasm/load/sqlite-hash.ts';
import type { Node } from '../node.ts';

const RETRY_MS = 5000;

export function downloadEngine(node: Node, refusal: string): void {
  const { options, replica, pristine } = node;
  const needsPrevious = refusal.includes('ENGINE_MISMATCH') && namesPrevious(refusal);
  if (!needsPrevious || !pristine || replica.stopped) return;
  options.downloadPrevious?.().catch((error: Error) => {
    options.logger.error(error.message);
    options.platform.timers.after(RETRY_MS, () => downloadEngine(node, refusal));
  });
}
