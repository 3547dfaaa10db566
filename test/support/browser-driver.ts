/** The interface of browsers driven through W3C protocols, which need no npm package. */
import { spawnSync } from 'node:child_process';

/** A browser with a profile of its own, which goes with it. */
export interface DrivenBrowser {
  /** A new tab, with the page at `url` loaded. */
  open(url: string): Promise<DrivenPage>;
  close(): Promise<void>;
}

/** One tab. */
export interface DrivenPage {
  /**
   * Evaluates an expression, awaits it, and returns it through JSON. Rejects with the text of a
   * thrown error.
   */
  evaluate<T>(expression: string): Promise<T>;
  reload(): Promise<void>;
  close(): Promise<void>;
}

/** The first of these programs that is installed, else null. */
export function findProgram(...names: string[]): string | null {
  return names.find((name) => spawnSync('which', [name]).status === 0) ?? null;
}

/** Wraps an expression so that it evaluates to a JSON string with its value or error. */
export function asText(expression: string): string {
  return `(async () => JSON.stringify({ value: await (${expression}) }))()
    .catch((error) => JSON.stringify({ error: \`\${error.code ?? ''} \${error}\` }))`;
}

/** Decodes the result of `asText`. */
export function fromText<T>(text: string): T {
  const { value, error } = JSON.parse(text) as { value: T; error?: string };
  if (error !== undefined) throw new Error(error);
  return value;
}
