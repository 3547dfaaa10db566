/**
 * Code that clients load with its first use, and how a program hands it to them that cannot wait: `import()` takes real time,
 * which the simulator does not have.
 */

/** The parts of that code. */
export type LatePart =
  | 'begin'
  | 'live'
  | 'reading'
  | 'getOrSet'
  | 'changes'
  | 'listen'
  | 'consume'
  | 'locks'
  | 'tokens'
  | 'webhooks';

/** Empty in all other programs. */
export const atHand: { [P in LatePart]?: Promise<unknown> } = {};

/** The part that is at hand, else what `load` gives. */
export function latePart<T>(part: LatePart, load: () => Promise<T>): Promise<T> {
  return (atHand[part] as Promise<T> | undefined) ?? load();
}
