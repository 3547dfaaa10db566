/** The parts for interactive transactions and long writes. */

import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';

export function localTransactions(node: Node): NodePart {
  return { stop: (error) => node.localTransactions.close(error) };
}

export function longWrites(node: Node): NodePart {
  return { status: () => (node.replica.areWritesDelayed ? { longWrite: true } : {}) };
}
