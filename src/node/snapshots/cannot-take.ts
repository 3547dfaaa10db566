/** The status message for a node that cannot install a snapshot. The caller prepends the subject. */
export function cannotTake(reason: string): string {
  return `cannot install the snapshot that it needs: ${reason}`;
}
