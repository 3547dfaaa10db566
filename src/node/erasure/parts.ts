/** The part that erases deleted data, and data under an old encryption key. */

import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';

export function erasure(node: Node): NodePart {
  return {
    maintain() {
      if (!node.pristine) node.cleaner.consider();
    },
    status() {
      const encryption = node.reclaimer.eraser.keyChange.status();
      const { unerased } = node.cleaner;
      return {
        ...(encryption && { encryption }),
        ...(unerased.length > 0 && { unerased }),
      };
    },
  };
}
