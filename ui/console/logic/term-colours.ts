/** The colours of Raft terms: a cycle of eight, shared with the demo. */

/** Term 0 is grey. */
export function termStyle(term: number): { readonly '--term': string } {
  return { '--term': term <= 0 ? 'var(--strong-line)' : `var(--term-${(term - 1) % 8})` };
}
