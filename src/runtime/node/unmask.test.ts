import { createRequire } from 'node:module';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FrameUnmasker } from './unmask.ts';

const { Receiver, Sender } = createRequire(import.meta.url)('ws');

test('ws receives the same messages however the frames are split, and large frames need no unmasking', async () => {
  const lengths = fc.array(fc.constantFrom(0, 1, 125, 126, 65_535, 65_536, 65_539), {
    maxLength: 6,
  });
  const cuts = fc.array(fc.constantFrom(1, 2, 3, 7, 4099, 65_536), { minLength: 1 });
  const property = fc.property(lengths, cuts, fc.integer({ min: 1 }), (sizes, steps, key) => {
    const payloads = sizes.map((size) => Buffer.alloc(size, `${size} bytes`));
    const generateMask = (mask: Buffer) => mask.writeUInt32LE(key);
    const options = { fin: true, opcode: 2, mask: true, readOnly: true, generateMask };
    const frames = payloads.map((payload) =>
      Buffer.concat(Sender.frame(payload, { ...options, maskBuffer: Buffer.alloc(4) })),
    );
    const stream = Buffer.concat(frames);
    const unmasker = new FrameUnmasker();
    for (let at = 0, n = 0; at < stream.length; n++)
      unmasker.process(stream.subarray(at, (at += steps[n] ?? 30_001)));
    for (const payload of payloads)
      if (payload.length > 65_535) expect(stream.includes(payload)).toBe(true);
    const received: Buffer[] = [];
    const receiver = new Receiver({ isServer: true, allowSynchronousEvents: true });
    receiver.on('message', (message: Buffer) => received.push(message)).write(stream);
    expect(received.map((one, at) => one.equals(payloads[at]!))).toEqual(sizes.map(() => true));
  });
  await fc.assert(property, { seed: 1 });
});
