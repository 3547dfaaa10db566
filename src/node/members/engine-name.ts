/** The engine identifier. All replicas must run the same engine (rule C8). */
import type { Engine } from '../../../wasm/engine.ts';

/** The identifier as it appears in hellos, identities and checkpoints. */
export function engineOf({ id }: Engine): string {
  return `${id.name}/${id.version}/${id.hash}`;
}
