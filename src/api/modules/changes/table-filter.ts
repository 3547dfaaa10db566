/**
 * Filters a result page of the change feed to a token's table scope. A block contains all tables
 * that its entry changed.
 */

import { readChange, readLayouts } from '../../../client/modules/changes/decode.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import type { Rows } from '../../../wire/live.ts';
import { LAST_ITEM } from '../../../wire/modules/changes/format.ts';
import type { BlockRow } from '../../../wire/modules/changes/operations.ts';

type IsVisible = (table: string) => boolean;

export function filterPage(rows: Rows, isVisible: IsVisible): Rows {
  const blocks = rows.slice(0, -1) as unknown as BlockRow[];
  return [...blocks.flatMap((block) => narrowBlock(block, isVisible)), ...rows.slice(-1)];
}

/** Emits one block per remaining event, so that each event keeps its position. */
function narrowBlock(block: BlockRow, isVisible: IsVisible): BlockRow[] {
  const [, index, first, had, time, more, body] = block;
  const input = new ByteReader(body);
  const layouts = readLayouts(input);
  const visible = layouts.filter(([name]) => isVisible(name));
  if (visible.length === layouts.length) return [block];
  const rows: BlockRow[] = [];
  for (let part = first; input.remaining > 0; part++) {
    const out = new ByteWriter();
    out.uint(visible.length);
    for (const layout of visible) out.text(JSON.stringify(layout));
    const headBytes = out.length;
    for (let kind = 0; kind < LAST_ITEM && input.remaining > 0;) {
      kind = input.u8();
      const layout = layouts[input.u8()]!;
      const start = input.at;
      readChange(input, kind % LAST_ITEM, layout, { wants: isVisible, integers: 'auto' });
      if (!visible.includes(layout)) continue;
      out.u8(kind);
      out.u8(visible.indexOf(layout));
      out.raw(body.subarray(start, input.at));
    }
    if (out.length > headBytes) rows.push([null, index, part, had, time, more, out.take()]);
  }
  return rows;
}
