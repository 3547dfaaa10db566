import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import { ByteWriter } from './bytes.ts';
import { BatchBuilder, decodeCommand } from './command.ts';
import { type Operation, writeOperation } from './operation.ts';

const commands = fc.record({
  sql: fc.constantFrom('', 'a', 'ab', 'b', 'ä'.repeat(100), `${'ä'.repeat(99)}ö`),
  op: fc.constantFrom('execute', 'execute', 'execute', 'batch'),
  slow: fc.boolean(),
  cameEncoded: fc.boolean(),
  fate: fc.constantFrom('kept', 'kept', 'kept', 'cancelled', 'taken back'),
});

test('a pre-encoded operation omits only repeated SQL, and copy restores it', async () => {
  const property = fc.property(fc.array(commands, { minLength: 20 }), (all) => {
    const builder = new BatchBuilder(1);
    let above: string | null = null;
    for (const [i, { sql, op, slow, cameEncoded, fate }] of all.entries()) {
      const operation: Operation =
        op === 'batch' ? { op, sql, atomic: true } : { op, sql, slow, params: [i] };
      const alone = new ByteWriter();
      writeOperation(alone, operation);
      builder.begin(5, i + 1, 1);
      if (cameEncoded) builder.writeEncoded(alone.view());
      else writeOperation(builder.writer, operation);
      if (fate === 'cancelled') {
        builder.cancel();
        continue;
      }
      const range = { start: builder.end(), end: builder.bytes, textAt: builder.textAt };
      if (cameEncoded) expect(range.textAt > 0).toBe(op === 'execute' && sql === above);
      expect(decodeCommand(builder.copy(range)).body).toEqual(alone.view());
      if (fate === 'taken back') builder.cancelLast(range.start);
      above = op === 'execute' && fate === 'kept' ? sql : null;
    }
  });
  await fc.assert(property, { seed: 1, numRuns: ciOrCampaign(30, 100) });
});
