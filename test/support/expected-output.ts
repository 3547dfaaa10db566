/**
 * Compares what a documentation sample prints with the `// =>` (in a shell, `# =>`) comments in its code.
 * Whitespace is insignificant, and `…` matches any text.
 */
import type { Block } from './doc-blocks.ts';

const MARKER = /(?:\/\/|#) => (.*)$/gm;

export function isShell({ language }: Pick<Block, 'language'>): boolean {
  return language === 'sh' || language === 'bash';
}

/**
 * Returns the difference, or null. A script's comments must account for all of its output. A shell
 * sample's comments must appear in order, because commands also print progress that the page omits.
 */
export function outputMismatch(
  block: Pick<Block, 'language' | 'code'>,
  stdout: string,
): string | null {
  const expected = [...block.code.matchAll(MARKER)].map(([, text]) => text!);
  const template = isShell(block) ? `…${expected.join('…')}…` : expected.join('');
  if (matches(squeeze(template).split('…'), squeeze(stdout))) return null;
  return `expected:\n${expected.join('\n')}\nprinted:\n${stdout}`;
}

/** Node.js breaks long objects into lines, and the page shows them on one. */
function squeeze(text: string): string {
  return text.replace(/\s+/g, '');
}

function matches([first, ...rest]: readonly string[], text: string): boolean {
  const last = rest.pop();
  if (last === undefined) return text === first;
  if (!text.startsWith(first!)) return false;
  let at = first!.length;
  for (const part of rest) {
    const found = text.indexOf(part, at);
    if (found < 0) return false;
    at = found + part.length;
  }
  return text.slice(at).endsWith(last);
}
