import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { type Answer, RetainedOutcomes } from './retained-outcomes.ts';

const step = fc.tuple(fc.constantFrom('add', 'add', 'acknowledge', 'copy', 'send'), fc.nat(5));

function sent(answers: RetainedOutcomes): RetainedOutcomes {
  const out = new ByteWriter(64);
  answers.write(out);
  return RetainedOutcomes.read(new ByteReader(out.bytes, 0, out.length));
}

test('retained outcomes behave like a map, in any order of arrival', async () => {
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    let answers = new RetainedOutcomes();
    const model = new Map<number, Answer>();
    for (const [what, ahead] of steps) {
      const sequence = answers.base + ahead;
      if (what === 'copy') answers = new RetainedOutcomes(answers);
      else if (what === 'send') answers = sent(answers);
      else if (what === 'acknowledge')
        answers.acknowledge(sequence, {
          drop: (answer) =>
            expect(model.delete(typeof answer === 'number' ? answer : answer.index)).toBe(true),
        });
      else if (!model.has(sequence)) {
        model.set(
          sequence,
          ahead % 2 ? sequence : { ok: true, index: sequence, result: { type: 'done' } },
        );
        answers.add(sequence, model.get(sequence)!);
      }
      expect(new Map(answers.entries())).toEqual(model);
      expect(Math.min(...model.keys())).toBeGreaterThanOrEqual(answers.base);
      expect(answers.get(sequence)).toEqual(model.get(sequence));
    }
  });
  await fc.assert(property, { seed: 1 });
});
