/** Accessibility checks with axe, and optional screenshots. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Page } from './demo-kit.ts';

export type Theme = 'dark' | 'light';

export const THEMES: readonly Theme[] = ['light', 'dark'];

/** Saves a screenshot in the directory that `SHOTS` names. */
export async function keepPicture(page: Page, name: string): Promise<void> {
  const folder = process.env['SHOTS'];
  if (folder === undefined) return;
  await page.screenshot({ path: join(folder, `${name}.png`.replaceAll(/[ ,]+/g, '-')) });
}

/** Saves a screenshot of each theme, like `keepPicture`. */
export async function keepPictures(page: Page, name: string): Promise<void> {
  if (process.env['SHOTS'] === undefined) return;
  for (const colorScheme of THEMES) {
    await page.emulateMedia({ colorScheme });
    await keepPicture(page, `${name}, ${colorScheme}`);
  }
}

/** Returns axe's violations in these themes. They differ in their colours alone, so all but the first get one rule. */
export async function violationsIn(page: Page, themes: readonly Theme[]): Promise<string[]> {
  const all: string[] = [];
  for (const [at, colorScheme] of themes.entries()) {
    await page.emulateMedia({ colorScheme });
    const found = await violations(page, at === 0 ? undefined : 'color-contrast');
    all.push(...found.map((text) => `${colorScheme}: ${text}`));
  }
  return all;
}

/** Returns axe's violations, optionally for one rule only. */
export async function violations(page: Pick<Page, 'evaluate'>, rule?: string): Promise<string[]> {
  if (!(await page.evaluate<boolean>("'axe' in globalThis"))) {
    const source = createRequire(new URL('../runtimes/', import.meta.url)).resolve(
      'axe-core/axe.min.js',
    );
    await page.evaluate(readFileSync(source, 'utf8'));
  }
  // Otherwise axe also computes a selector for every element that passes.
  const options = { resultTypes: ['violations'], runOnly: rule && [rule] };
  const found = await page.evaluate<{ id: string; nodes: { html: string }[] }[]>(
    `axe.run(${JSON.stringify(options)}).then((result) => result.violations)`,
  );
  return found.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`);
}
