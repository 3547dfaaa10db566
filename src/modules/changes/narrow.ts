/** Cuts other tables out of a page of the change feed, for a token that may not see them: a block holds all tables of its entry. */
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { Rows } from '../../wire/live.ts';
import { readChange, readLayouts } from './decode.ts';
import { LAST_ITEM } from './format.ts';
import type { BlockRow } from './operations.ts';

type IsOpen = (table: string) => boolean;

/** What `CHANGES` has answered, with nothing but open tables. */
export function narrowPage(rows: Rows, isOpen: IsOpen): Rows {
  const blocks = rows.slice(0, -1) as unknown as BlockRow[];
  return [...blocks.flatMap((block) => narrowBlock(block, isOpen)), ...rows.slice(-1)];
}

/** A block for each event that is left, so that it keeps its position. */
function narrowBlock(block: BlockRow, isOpen: IsOpen): BlockRow[] {
  const [, index, first, had, time, more, body] = block;
  const input = new ByteReader(body);
  const layouts = readLayouts(input);
  const open = layouts.filter(([name]) => isOpen(name));
  if (open.length === layouts.length) return [block];
  const rows: BlockRow[] = [];
  for (let part = first; input.remaining > 0; part++) {
    const out = new ByteWriter();
    out.uint(open.length);
    for (const layout of open) out.text(JSON.stringify(layout));
    const headBytes = out.length;
    for (let kind = 0; kind < LAST_ITEM && input.remaining > 0; ) {
      kind = input.u8();
      const layout = layouts[input.u8()]!;
      const start = input.at;
      readChange(input, kind % LAST_ITEM, layout, { wants: isOpen, integers: 'auto' });
      if (!open.includes(layout)) continue;
      out.u8(kind);
      out.u8(open.indexOf(layout));
      out.raw(body.subarray(start, input.at));
    }
    if (out.length > headBytes) rows.push([null, index, part, had, time, more, out.take()]);
  }
  return rows;
}
