/** Accessibility checks with axe, and optional screenshots. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Page } from './demo-kit.ts';

/** Saves a screenshot in the directory that `SHOTS` names. */
export async function keepPicture(page: Page, name: string): Promise<void> {
  const folder = process.env['SHOTS'];
  if (folder === undefined) return;
  await page.screenshot({ path: join(folder, `${name}.png`.replaceAll(/[ ,]+/g, '-')) });
}

/** Returns axe's violations, optionally for one rule only. */
export async function violations(page: Page, rule?: string): Promise<string[]> {
  if (!(await page.evaluate<boolean>("'axe' in globalThis"))) {
    const source = createRequire(new URL('../runtimes/', import.meta.url)).resolve(
      'axe-core/axe.min.js',
    );
    await page.evaluate(readFileSync(source, 'utf8'));
  }
  const found = await page.evaluate<{ id: string; nodes: { html: string }[] }[]>(
    `axe.run(${rule === undefined ? '' : `{ runOnly: ['${rule}'] }`}).then((result) => result.violations)`,
  );
  return found.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`);
}
