/**
 * What SQL sees as the time and as random numbers in a write: the leader's time and the entry's randomness (rule C5).
 */
import type { EngineHost } from '../../../wasm/engine.ts';
import { CommandEntropy } from '../entropy.ts';

/** Host of the writer. */
export class EntryHost implements EngineHost {
  entropy: CommandEntropy = new CommandEntropy();
  wall = 0;

  wallMs(): number {
    return this.wall;
  }

  random(out: Uint8Array): void {
    this.entropy.fill(out);
  }

  /** The writer has no deadlines (decision 0002): it may not see a clock that differs per node. */
  monotonicMs(): number {
    return 0;
  }
}
