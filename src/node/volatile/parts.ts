/** The part for volatile caches. It is idle until they are first used. */

import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';

export function volatileCaches(node: Node): NodePart {
  return {
    tick: (count) => node.volatile?.tick(count),
    stop: (error) => node.volatile?.stop(error),
  };
}
