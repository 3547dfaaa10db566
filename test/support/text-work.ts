/**
 * Counts the characters that a function reads, individually or through searches, regular
 * expressions and encoders. Unlike time, this count is the same on every machine.
 */

type Method = (this: unknown, ...args: never[]) => unknown;

export function charactersReadBy(run: () => void): number {
  let characters = 0;
  const restore: (() => void)[] = [];
  const watch = (
    owner: object,
    name: string,
    count: (self: unknown, args: unknown[], result: unknown) => number,
  ) => {
    const original = (owner as Record<string, Method>)[name]!;
    const watched = function (this: unknown, ...args: never[]): unknown {
      const result = original.apply(this, args);
      characters += count(this, args, result);
      return result;
    };
    Object.defineProperty(owner, name, { value: watched, configurable: true, writable: true });
    restore.push(() => {
      Object.defineProperty(owner, name, { value: original, configurable: true, writable: true });
    });
  };
  watch(String.prototype, 'charCodeAt', () => 1);
  watch(String.prototype, 'indexOf', (text, [, from], found) => {
    const end = found === -1 ? String(text).length : Number(found);
    return Math.max(0, end - Number(from ?? 0));
  });
  watch(RegExp.prototype, 'exec', (_, [text]) => String(text).length);
  watch(TextEncoder.prototype, 'encodeInto', (_, [text]) => String(text).length);
  try {
    run();
  } finally {
    for (const undo of restore) undo();
  }
  return characters;
}
