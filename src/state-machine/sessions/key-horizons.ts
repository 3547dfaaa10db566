/**
 * The horizon of a database is the latest date of any short key that it has dropped or refused. A key without a record that
 * is not later may be a retry, so it is refused. This compares the dates of clients with each other, and needs no correct clock.
 *
 * A horizon belongs to the hash of a name, so it also protects a new database of that name. It expires `keyMs` after its last
 * rise, when an ordinary key would be forgotten too.
 */

import { ByteReader, type ByteWriter } from '../../wire/bytes.ts';
import {
  type FrozenModule,
  MapSection,
  requireFormat,
  type SectionPair,
  type StateModule,
} from '../state-module.ts';
import { IdleQueue } from './idle-queue.ts';

const HORIZON_VERSION = 1;

export interface Horizon {
  /** Unix milliseconds, by a client's clock. */
  readonly date: number;
  /** When a key was last dropped or refused, in replicated milliseconds. */
  readonly at: number;
}

export class KeyHorizons extends MapSection<number, Horizon> implements StateModule {
  readonly section = 'key-horizons';
  readonly #ages = new IdleQueue((name) => this.map.get(name)?.at ?? -Infinity);
  #wasNeverUsed = true;

  constructor() {
    super(true);
  }

  of(nameHash: number): Horizon | undefined {
    return this.map.get(nameHash);
  }

  raise(nameHash: number, date: number, now: number): void {
    const old = this.map.get(nameHash);
    if (old === undefined) this.#ages.add(nameHash, now);
    this.map.set(nameHash, { date: Math.max(date, old?.date ?? date), at: now });
    this.#wasNeverUsed = false;
  }

  /** Drops the horizons that have not risen after `limit`. */
  expireThrough(limit: number): void {
    for (;;) {
      const nameHash = this.#ages.takeIdle(limit);
      if (nameHash === undefined) return;
      this.map.delete(nameHash);
    }
  }

  override freeze(): FrozenModule {
    return { ...super.freeze(), isOmitted: this.#wasNeverUsed };
  }

  restore(pairs: Iterable<SectionPair>): void {
    this.#wasNeverUsed = false;
    for (const [key, value] of pairs) {
      const input = new ByteReader(value);
      requireFormat(input.u8(), HORIZON_VERSION, 'a horizon of keys');
      this.raise(new ByteReader(key).u53(), input.u53(), input.f64());
    }
  }

  protected write(out: ByteWriter, { date, at }: Horizon): void {
    out.u8(HORIZON_VERSION);
    out.u53(date);
    out.f64(at);
  }
}
