/**
 * Checks that every rule and decision cited in comments, tests and transcripts is documented, and
 * that each file linked from docs/consensus.md cites its rule.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { listFiles, ROOT, readSource, type Source } from '../../support/source.ts';

const PAGE = 'docs/consensus.md';
const TRANSCRIPTS = 'test/core/scenarios/raft';

interface Rule {
  readonly id: string;
  /** The files that the rule links to, except documents. */
  readonly files: readonly string[];
}

const rules = [...read(PAGE).matchAll(/^- \*\*([A-Z]\d+)\*\* ((?:.|\n(?= {2}))+)/gm)].map(
  ([, id, text]): Rule => {
    const targets = [...text!.matchAll(/\]\((\.\.\/[^)#]+)/g)].map(([, target]) => target!);
    return { id: id!, files: targets.map((target) => posix.join('docs', target)) };
  },
);
const known = new Set(rules.map(({ id }) => id));
const letters = [...new Set(rules.map(({ id }) => id[0]))].join('');
/** Matches a rule id or a range of ids, but not words like V8 or numbers like M0.5. */
const CITED = new RegExp(`\\b([${letters}])([1-9]\\d?)\\b(?!\\.\\d)(?: to \\1(\\d+)\\b)?`, 'g');

function read(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8');
}

/**
 * Returns the comments joined into one line, plus rule citations in strings: `'R7: …'` and `(rule
 * R7)`.
 */
function citingText({ text, code, comments }: Source): string {
  const strings = Array.from(text, (char, at) =>
    code[at] === ' ' && comments[at] === ' ' ? char : '\n',
  ).join('');
  const said = strings.match(/^[A-Z]\d+(?:, [A-Z]\d+)*:|\((?:rules? )?[A-Z]\d+\b[^)\n]*\)/gm) ?? [];
  return `${comments.replace(/\n *\*? +/g, ' ')}\n${said.join('\n')}`;
}

function rulesIn(text: string): string[] {
  return [...text.matchAll(CITED)].flatMap(([, letter, first, last = first]) => {
    const count = Number(last) - Number(first) + 1;
    return Array.from({ length: count }, (_, at) => `${letter}${Number(first) + at}`);
  });
}

/** The first line of a transcript, or the citing text of any other file. */
function textOf(path: string): string {
  return path.endsWith('.txt') ? read(path).split('\n', 1)[0]! : citingText(readSource(path));
}

const transcripts = listFiles([TRANSCRIPTS], (path) => path.endsWith('.txt'));
const sources = listFiles(
  ['src', 'wasm', 'worker', 'ui', 'browser-demo', 'scripts', 'test'],
  (path) => /\.(ts|tsx|mjs)$/.test(path),
);
const texts = new Map([...sources, ...transcripts].map((path) => [path, textOf(path)]));

describe('rules', () => {
  test('every cited rule is documented', () => {
    const wrong = [...texts].flatMap(([path, text]) =>
      rulesIn(text)
        .filter((id) => !known.has(id))
        .map((id) => `${path} cites ${id}`),
    );
    expect(wrong).toEqual([]);
    expect(rules.length).toBeGreaterThan(70);
  });

  test('each rule is documented once, and cited by every file that it links to', () => {
    expect(known.size).toBe(rules.length);
    const wrong = rules.flatMap(({ id, files }) =>
      files
        .filter((path) => !rulesIn(texts.get(path) ?? '').includes(id))
        .map((path) => `${path} does not cite ${id}`),
    );
    expect(wrong).toEqual([]);
  });

  test('each rule links to both its code and a test', () => {
    const shows = (path: string): boolean => /^test\/|\.test\.ts$/.test(path);
    const wrong = rules.filter(({ files }) => !files.some(shows) || files.every(shows));
    expect(wrong).toEqual([]);
  });

  test('each transcript is named after its first rule', () => {
    const wrong = transcripts.filter((path) => {
      const first = rulesIn(textOf(path))[0] ?? '';
      const name = `${first.slice(0, 1).toLowerCase()}${first.slice(1).padStart(2, '0')}-`;
      return !posix.basename(path).startsWith(name);
    });
    expect(wrong).toEqual([]);
  });
});

test('every cited decision exists', () => {
  const taken = new Set(readdirSync(join(ROOT, 'docs/decisions')).map((name) => name.slice(0, 4)));
  const wrong = [...texts].flatMap(([path, text]) =>
    [...text.matchAll(/\bdecisions?[ /](\d{4})\b/g)]
      .filter(([, number]) => !taken.has(number!))
      .map(([cited]) => `${path} cites ${cited}`),
  );
  expect(wrong).toEqual([]);
});
