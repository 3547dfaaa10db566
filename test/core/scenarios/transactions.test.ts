/**
 * Runs transcripts of the transaction manager. `transaction-world.ts` lists the commands. `UPDATE_SCENARIOS=1`
 * regenerates the outputs; review the diff before committing it. Claims are always checked.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { replay } from '../../support/transcript.ts';
import { TransactionWorld } from './transaction-world.ts';

const folder = new URL('./transactions/', import.meta.url);

for (const file of readdirSync(folder).sort()) {
  const url = new URL(file, folder);
  const text = readFileSync(url, 'utf8');
  test(text.slice(2, text.indexOf('\n')), () => {
    const world = new TransactionWorld();
    const fresh = replay(text, (command) => world.run(command));
    if (process.env['UPDATE_SCENARIOS'] === '1') writeFileSync(url, fresh);
    else expect(fresh).toBe(text);
  });
}
