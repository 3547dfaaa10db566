import fc from 'fast-check';
import { expect, test } from 'vitest';
import { AnswerParser } from './answer-parser.ts';

const OK = 'HTTP/1.1 200 OK\r\n';
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;

test('an answer ends at its last byte, however it is cut and whatever its body holds', () => {
  const unit = fc.constantFrom('\r\n', '0', '\r\n\r\n', 'x', '\xff', OK);
  const chunks = fc.array(fc.string({ unit, minLength: 1 }));
  const property = fc.property(
    chunks,
    fc.boolean(),
    fc.integer({ min: 1, max: 90 }),
    (parts, isChunked, step) => {
      const body = parts.join('');
      const framed = parts.map((part) => `${part.length.toString(16)}\r\n${part}\r\n`).join('');
      const text = isChunked
        ? `${CHUNKED}${framed}0\r\na: b\r\n\r\n`
        : `${OK}Content-Length: ${body.length}\r\n\r\n${body}`;
      const parser = new AnswerParser('GET');
      const pieces: Buffer[] = [];
      for (let at = 0; at < text.length; at += step)
        pieces.push(...parser.push(Buffer.from(text.slice(at, at + step), 'latin1')));
      expect([parser.state, Buffer.concat(pieces).toString('latin1')]).toEqual(['done', body]);
      expect(() => parser.push(Buffer.from('H'))).toThrow('behind its end');
    },
  );
  fc.assert(property, { seed: 1, numRuns: 300 });
});

test.each([
  ['HEAD', `${OK}content-length: 5\r\n\r\n`, 'done'],
  ['GET', 'HTTP/1.1 304 Not Modified\r\ncontent-length: 5\r\n\r\n', 'done'],
  ['GET', `${OK}\r\nmore`, 'until close'],
])('%s %j is %s', (method, text, state) => {
  const parser = new AnswerParser(method);
  parser.push(Buffer.from(text));
  expect(parser.state).toBe(state);
});

test.each([
  'SSH-2.0\r\n\r\n',
  `${OK}content-length: 1\r\ncontent-length: 2\r\n\r\n`,
  `${OK}content-length: -1\r\n\r\n`,
  `${OK}content-length: 1\r\ntransfer-encoding: chunked\r\n\r\n`,
  `${CHUNKED}1\r\nab\r\n`,
  `${CHUNKED}0x1\r\n`,
  OK.repeat(5000),
])('malformed answer %# is refused', (text) => {
  expect(() => new AnswerParser('GET').push(Buffer.from(text))).toThrow('no HTTP');
});
