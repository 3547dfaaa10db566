/** How people are told that a node goes without the snapshot that it needs. */

/** The sentence, without its subject. */
export function cannotTake(reason: string): string {
  return `cannot install the snapshot that it needs: ${reason}`;
}
