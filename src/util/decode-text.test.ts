/**
 * Decoding of text files: byte-order marks, encodings, arbitrary chunk boundaries and error
 * positions.
 */
import { describe, expect, test } from 'vitest';
import { decodeText, TextDecoding } from './decode-text.ts';
import { QuorliteError } from './error.ts';

const TEXT = 'eins\nMünchen, 東京 🗼\r\n\ufeffend';

function utf16(text: string, bigEndian: boolean): Uint8Array {
  const marked = `\ufeff${text}`;
  const view = new DataView(new ArrayBuffer(marked.length * 2));
  for (let i = 0; i < marked.length; i++) view.setUint16(i * 2, marked.charCodeAt(i), !bigEndian);
  return new Uint8Array(view.buffer);
}

const utf8 = new TextEncoder();
const latin1 = (text: string) => Uint8Array.from(text, (char) => char.charCodeAt(0));

describe.each([
  ['UTF-8', utf8.encode(TEXT)],
  ['UTF-8 with a mark', utf8.encode(`\ufeff${TEXT}`)],
  ['UTF-16, low byte first', utf16(TEXT, false)],
  ['UTF-16, high byte first', utf16(TEXT, true)],
])('%s', (_, bytes) => {
  test('decodes in one piece', () => expect(decodeText(bytes, 'a.sql')).toBe(TEXT));

  test('decodes from a reused buffer', () => {
    const decoding = new TextDecoding('a.sql');
    const buffer = Buffer.alloc(3);
    let text = '';
    for (let at = 0; at < bytes.length; at += 3) {
      const read = bytes.subarray(at, at + 3);
      buffer.set(read);
      text += decoding.push(buffer.subarray(0, read.length));
    }
    expect(text + decoding.push(new Uint8Array(0), true)).toBe(TEXT);
  });

  test('decodes in chunks of every size', () => {
    for (let size = 1; size < bytes.length; size++) {
      const decoding = new TextDecoding('a.sql');
      let text = '';
      for (let at = 0; at < bytes.length; at += size) {
        text += decoding.push(bytes.subarray(at, at + size));
      }
      expect(text + decoding.push(new Uint8Array(0), true)).toBe(TEXT);
    }
  });
});

test.each([
  ['UTF-8', utf8.encode('a\x1ab\x1a')],
  ['UTF-16, low byte first', utf16('a\x1ab\x1a', false)],
  ['UTF-16, high byte first', utf16('a\x1ab\x1a', true)],
])('only a trailing Ctrl-Z is removed: %s', (_, bytes) => {
  expect(decodeText(bytes, 'a')).toBe('a\x1ab');
  const decoding = new TextDecoding('a');
  const pieces = Array.from(bytes, (byte) => decoding.push(Uint8Array.of(byte)));
  expect(pieces.join('') + decoding.push(new Uint8Array(0), true)).toBe('a\x1ab');
});

test('an empty file or a lone byte-order mark decodes to an empty string', () => {
  expect(decodeText(new Uint8Array(0), 'a')).toBe('');
  expect(decodeText(utf16('', false), 'a')).toBe('');
  expect(decodeText(utf8.encode('\ufeff'), 'a')).toBe('');
  expect(decodeText(utf8.encode('a'), 'a')).toBe('a');
});

describe('invalid input is refused with its line', () => {
  test.each([
    ['a legacy code page', latin1('one\ntwo M\xfcnchen\n'), 'a.sql:2: the file is not valid UTF-8'],
    ['behind a mark', latin1('\xef\xbb\xbfa\xfc'), 'a.sql:1: the file is not valid UTF-8'],
    ['an end amid a character', latin1('\n\xc3'), 'a.sql:2: the file is not valid UTF-8'],
    [
      'after a valid U+FFFD',
      latin1('\xef\xbf\xbd\n\xc3\xa9\n\xe9\n'),
      'a.sql:3: the file is not valid',
    ],
    ['NUL in a later line', latin1('a\nb\0'), 'a.sql:2: this is not a text file'],
    ['a surrogate', latin1('\xed\xa0\x80'), 'a.sql:1: the file is not valid UTF-8'],
    ['half a unit', utf16('a\n', false).subarray(0, 5), 'a.sql:1: the file is not valid UTF-16'],
    ['half a pair', utf16('\n🗼', true).subarray(0, 6), 'a.sql:2: the file is not valid UTF-16'],
    ['UTF-16 without a mark', utf16('ab', false).subarray(2), 'a.sql:1: this is not a text file'],
    ['UTF-32', latin1('\xff\xfe\0\0a\0\0\0'), 'a.sql:1: this is not a text file'],
  ])('%s', (_, bytes, message) => {
    for (const size of [1, 2, 3, bytes.length]) {
      const decoding = new TextDecoding('a.sql', { code: 'CONFIG_INVALID' });
      const read = () => {
        for (let at = 0; at < bytes.length; at += size) {
          decoding.push(bytes.subarray(at, at + size));
        }
        decoding.push(new Uint8Array(0), true);
      };
      expect(read).toThrow(message);
    }
    expect(() => decodeText(bytes, 'a.sql')).toThrow(QuorliteError);
  });
});
