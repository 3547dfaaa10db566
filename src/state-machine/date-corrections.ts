/** What the cluster remembers about corrections: entries whose date is earlier than that of the entry before (decision 0069). */
import { ByteReader, type ByteWriter } from '../wire/bytes.ts';
import type { LogIndex } from '../wire/entry.ts';
import {
  type FrozenModule,
  MapSection,
  requireFormat,
  type SectionPair,
  type StateModule,
} from './state-module.ts';

const CORRECTION_VERSION = 1;

export interface Correction {
  readonly index: LogIndex;
  /** `wall - elapsed` before it. */
  readonly offset: number;
  /** The highest `offset` of any correction so far. */
  readonly highestOffset: number;
}

export class DateCorrections extends MapSection<string, Correction> implements StateModule {
  readonly section = 'date-correction';

  constructor() {
    super(true);
  }

  get last(): Correction | undefined {
    return this.map.get('');
  }

  add(index: LogIndex, offset: number): void {
    const highestOffset = Math.max(offset, this.last?.highestOffset ?? offset);
    this.map.set('', { index, offset, highestOffset });
  }

  /** Continues the latest date that was ever corrected; 0 if none was. Numbers that derive from dates must exceed it too. */
  uncorrectedDate(elapsed: number): number {
    const { last } = this;
    return last === undefined ? 0 : Math.floor(last.highestOffset + elapsed);
  }

  override freeze(): FrozenModule {
    return { ...super.freeze(), isOmitted: this.last === undefined };
  }

  restore(pairs: Iterable<SectionPair>): void {
    for (const [, value] of pairs) {
      const input = new ByteReader(value);
      requireFormat(input.u8(), CORRECTION_VERSION, 'a correction of the date');
      this.map.set('', { index: input.u53(), offset: input.f64(), highestOffset: input.f64() });
    }
  }

  protected write(out: ByteWriter, { index, offset, highestOffset }: Correction): void {
    out.u8(CORRECTION_VERSION);
    out.u53(index);
    out.f64(offset);
    out.f64(highestOffset);
  }
}
