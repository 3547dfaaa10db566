/** Recreates the SQL engine in a thread from its compiled modules. */
import { must } from '../../src/util/assert.ts';
import type { Engine, EngineParts } from '../engine.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { withProbed } from '../sqlite/known.ts';

export async function engineOfParts({ name, hash, modules }: EngineParts): Promise<Engine> {
  const trampolines = must(modules['trampolines']);
  if (name === 'sqlite') {
    const options = { sqlite: must(modules['sqlite']), trampolines, hash };
    return createSqliteEngine(await withProbed(options));
  }
  const { createSqljsEngine } = await import('../sqljs/engine.ts');
  const bridge = must(modules['bridge']);
  return createSqljsEngine({ sqljs: must(modules['sqljs']), bridge, trampolines });
}
