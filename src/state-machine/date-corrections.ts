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
    this.map.set('', { index, offset });
  }

  override freeze(): FrozenModule {
    return { ...super.freeze(), isOmitted: this.last === undefined };
  }

  restore(pairs: Iterable<SectionPair>): void {
    for (const [, value] of pairs) {
      const input = new ByteReader(value);
      requireFormat(input.u8(), CORRECTION_VERSION, 'a correction of the date');
      this.map.set('', { index: input.u53(), offset: input.f64() });
    }
  }

  protected write(out: ByteWriter, { index, offset }: Correction): void {
    out.u8(CORRECTION_VERSION);
    out.u53(index);
    out.f64(offset);
  }
}
