import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { LineEnds } from '../../../util/line-ends.ts';
import { type ScriptPart, ScriptSplitter } from './script-splitter.ts';

function partsOf(pieces: readonly string[]): ScriptPart[] {
  const splitter = new ScriptSplitter();
  const parts: ScriptPart[] = [];
  function take(last: boolean): void {
    for (let part = splitter.next(last); part !== null; part = splitter.next(last))
      parts.push(part);
  }
  for (const piece of pieces) {
    splitter.push(piece);
    take(false);
  }
  take(true);
  return parts;
}

function statement(text: string, line: number): ScriptPart {
  return { kind: 'statement', text, line };
}

describe('ScriptSplitter', () => {
  test.each<readonly [string, readonly ScriptPart[]]>([
    ['', []],
    [' ;; -- nothing\n/* at all; */', []],
    ['SELECT 1;\n\n  SELECT\n2', [statement('SELECT 1;', 1), statement('SELECT\n2', 3)]],
    [
      '-- a; b\n.mode csv \nSELECT 1;',
      [{ kind: 'dot', text: '.mode csv', line: 2 }, statement('SELECT 1;', 3)],
    ],
    [
      'SELECT 1; .5;\n  .help',
      [statement('SELECT 1;', 1), statement('.5;', 1), { kind: 'dot', text: '.help', line: 2 }],
    ],
    ['SELECT 1\n.5;', [statement('SELECT 1\n.5;', 1)]],
    [
      'CREATE TRIGGER t AFTER INSERT ON a BEGIN\n x;\nEND;\nSELECT 1;',
      [
        statement('CREATE TRIGGER t AFTER INSERT ON a BEGIN\n x;\nEND;', 1),
        statement('SELECT 1;', 4),
      ],
    ],
    ['SELECT 1;\ufeffSELECT 2;', [statement('SELECT 1;', 1), statement('SELECT 2;', 1)]],
    ['\u00a0SELECT 1;', [statement('\u00a0SELECT 1;'.trim(), 1)]],
    [
      'SELECT 1;\n/* never ends; SELECT 2;',
      [statement('SELECT 1;', 1), statement('/* never ends; SELECT 2;', 2)],
    ],
    ["SELECT 'never ends; SELECT 2;", [statement("SELECT 'never ends; SELECT 2;", 1)]],
  ])('splits %j', (text, parts) => {
    expect(partsOf([text])).toEqual(parts);
    expect(partsOf([...text])).toEqual(parts);
  });

  test('yields the same parts however the input is chunked', async () => {
    const token = fc.constantFrom(
      ...[
        'SELECT',
        ' ',
        ';',
        '\n',
        "'a;\nb'",
        '"',
        "'",
        '/* c;\n */',
        '-- d;\n',
        '-',
        '/',
        '*',
        '.help',
        '[x;y]',
      ],
      ...['CREATE TRIGGER t', ' END', '$a(', ')', 'é', '\ufeff'],
    );
    await fc.assert(
      fc.property(fc.array(token, { maxLength: 30 }), fc.array(fc.nat(9)), (tokens, sizes) => {
        const text = tokens.join('');
        const pieces: string[] = [];
        let at = 0;
        for (const size of sizes) pieces.push(text.slice(at, (at += size)));
        expect(partsOf([...pieces, text.slice(at)])).toEqual(partsOf([text]));
      }),
    );
  });
});

describe('LineEnds', () => {
  test.each([
    ['a\r\nb\r\n', 'a\nb\n'],
    ['a\rb\r', 'a\nb\n'],
    ["a\n'b\r\nc\rd'\n", "a\n'b\r\nc\rd'\n"],
    ["a\r\n'b\rc\nd'\r", "a\n'b\rc\nd'\r"],
  ])('normalizes %j', (text, expected) => {
    for (const pieces of [[text], [...text]]) {
      const ends = new LineEnds();
      expect(pieces.map((piece) => ends.push(piece)).join('') + ends.push('', true)).toBe(expected);
    }
  });
});
