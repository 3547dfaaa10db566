/** Extracts the string literals of a source file. */
import type { Source } from './source.ts';

/** Returns all strings and templates as written, with `{}` in place of each `${…}`. */
export function literalsOf({ code, text }: Source): string[] {
  const found: string[] = [];
  /** The open templates, and null for each open brace. */
  const open: (string | null)[] = [];
  for (let at = 0; at < code.length; at++) {
    const char = code[at]!;
    const inTemplate = typeof open.at(-1) === 'string';
    if (inTemplate && char === '`') found.push(open.pop()!);
    else if (inTemplate && char === '$') {
      open.push(`${open.pop()}{}`, null);
      at++;
    } else if (inTemplate) open.push(open.pop()! + text[at]);
    else if (char === "'" || char === '"') {
      const end = code.indexOf(char, at + 1);
      found.push(text.slice(at + 1, end));
      at = end;
    } else if (char === '`') open.push('');
    else if (char === '{') open.push(null);
    else if (char === '}') open.pop();
  }
  return found;
}
