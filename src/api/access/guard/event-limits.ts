/**
 * Truncates result pages of topics and the change feed to a token's `rows` and `bytes` limits. A
 * listener cannot ask for a smaller page, so only a single event that exceeds the limits is an
 * error.
 */
import { readChange, readLayouts } from '../../../client/modules/changes/decode.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { TokenLimits } from '../../../wire/access/grant.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import type { Rows } from '../../../wire/live.ts';
import { LAST_ITEM } from '../../../wire/modules/changes/format.ts';
import type { BlockRow } from '../../../wire/modules/changes/operations.ts';
import { sentRowBytes } from './sent-bytes.ts';

const EVERY_TABLE = { wants: () => true, integers: 'auto' } as const;

/** Throws `RESULT_TOO_LARGE`. */
export function boundedEvents(page: Rows, limits: TokenLimits): Rows {
  const budget = new Budget(limits);
  const end = page.findIndex(
    (row) => row[1] !== null && !budget.takes(row[0]!, 1, sentRowBytes(row)),
  );
  return end < 0 ? page : page.slice(0, end);
}

/** Truncates a result of `CHANGES`. Each change counts as a row. Throws `RESULT_TOO_LARGE`. */
export function boundedChanges(page: Rows, limits: TokenLimits): Rows {
  const budget = new Budget(limits);
  const blocks: BlockRow[] = [];
  for (const block of page.slice(0, -1) as unknown as BlockRow[]) {
    const [, index, first, had, time, more, body] = block;
    const input = new ByteReader(body);
    const layouts = readLayouts(input);
    const out = new ByteWriter();
    out.raw(body.subarray(0, input.at));
    const headBytes = out.length;
    let fits = true;
    for (let part = first; fits && input.remaining > 0; part++) {
      const start = input.at;
      let changes = 0;
      for (let kind = 0; kind < LAST_ITEM && input.remaining > 0; changes++) {
        kind = input.u8();
        readChange(input, kind % LAST_ITEM, layouts[input.u8()], EVERY_TABLE);
      }
      if (part <= had) continue;
      // The block's table and column names are sent with its first event.
      const names = out.length === headBytes ? headBytes : 0;
      fits = budget.takes(`${index}.${part}`, changes, names + input.at - start);
      if (fits) out.raw(body.subarray(start, input.at));
    }
    if (out.length > headBytes) {
      blocks.push([null, index, Math.max(first, had + 1), had, time, more, out.take()]);
    }
    if (!fits) return [...blocks, page.at(-1)!.with(0, budget.reached)];
  }
  return [...blocks, page.at(-1)!];
}

/** The remaining capacity of one response. */
class Budget {
  /** Id of the last event that fitted. */
  reached = '';
  readonly #limits: TokenLimits;
  #rows = 0;
  #bytes = 0;

  constructor(limits: TokenLimits) {
    this.#limits = limits;
  }

  takes(id: unknown, rows: number, bytes: number): boolean {
    const { rows: maxRows = Infinity, bytes: maxBytes = Infinity } = this.#limits;
    this.#rows += rows;
    this.#bytes += bytes;
    const fits = this.#rows <= maxRows && this.#bytes <= maxBytes;
    if (fits) this.reached = String(id);
    if (this.reached !== '') return fits;
    const limit = rows > maxRows ? `${maxRows} rows` : `${maxBytes} bytes`;
    throw new QuorliteError(
      'RESULT_TOO_LARGE',
      `event ${id} exceeds this token's limit of ${limit}`,
      {
        hint: `resume after ${id} to skip it, or use a token with higher limits`,
      },
    );
  }
}
