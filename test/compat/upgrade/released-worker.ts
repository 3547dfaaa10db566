/** Deploys the Worker of a release. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { releasedBuild } from '../../support/released.ts';
import { bundleWorker, type WorkerdProcess } from '../../support/workerd-kit.ts';

export async function deployRelease(worker: WorkerdProcess, commit: string): Promise<void> {
  const released = releasedBuild(commit);
  const { exports } = JSON.parse(readFileSync(join(released, 'package.json'), 'utf8'));
  const source = exports['./worker'].default.replace(/dist\/(.*)\.js$/, '$1.ts');
  const module = JSON.stringify(join(released, source));
  const entry = join(worker.folder, 'released.js');
  writeFileSync(
    entry,
    `import { createWorker } from ${module};
       export { QuorliteNode } from ${module};
       export default createWorker();`,
  );
  await bundleWorker(worker.folder, { entry, strict: false });
  const trampolines = join(released, 'wasm/sqlite/trampolines.wasm');
  copyFileSync(trampolines, join(worker.folder, 'trampolines.wasm'));
}
