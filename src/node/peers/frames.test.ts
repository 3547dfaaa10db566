import { expect, test } from 'vitest';
import { ByteWriter } from '../../wire/bytes.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { callFrame, outcomesFrames, readFrame, replyFrame, requestFrame } from './frames.ts';

function outcome(index: number, bytes: number): CommandOutcome {
  const rows = [['x'.repeat(bytes)]];
  const columns = [{ name: 'v', decltype: null }];
  const result = { rowsAffected: 0, lastInsertRowid: 0, columns, rows };
  return { ok: true, index, result: { type: 'statement', result } };
}

test('results that exceed one frame are split over several, in order', () => {
  const outcomes = Array.from({ length: 50 }, (_, i) => ({ id: i + 1, outcome: outcome(i, 1e5) }));
  const frames = outcomesFrames(outcomes);
  expect(frames.length).toBeGreaterThan(3);
  const read = frames.flatMap((frame) => {
    const decoded = readFrame(frame);
    return decoded.kind === 'outcomes' ? decoded.outcomes : [];
  });
  expect(read.map(({ id }) => id)).toEqual(outcomes.map(({ id }) => id));
  expect(Math.max(...frames.map((frame) => frame.length))).toBeLessThan(1.5 * 1024 * 1024);
  expect(outcomesFrames([])).toEqual([]);
});

function withJson(frame: Uint8Array, json: string): Uint8Array {
  const out = new ByteWriter();
  out.u8(frame[0]!);
  out.uint(1);
  out.text(json);
  return out.view();
}

test.each(['7', 'null', '"text"', '[]'])('JSON %s is refused where an object belongs', (json) => {
  const call = callFrame(1, { op: 'close', of: 1 });
  const frames = [
    withJson(call, json),
    withJson(call, `{"op":"query","request":${json}}`),
    withJson(requestFrame(1, { op: 'status' }), json),
    withJson(replyFrame(1, null, null), json),
  ];
  for (const frame of frames) {
    expect(() => readFrame(frame)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
  }
});
