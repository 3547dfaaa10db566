/** Serves the route from docs/development/add-a-route.md. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ROUTES } from '../../../src/api/app.ts';
import type { AnyRoute } from '../../../src/api/route.ts';
import { createAskedApi } from '../../support/api-by-path.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { createRecorder } from '../../support/recorder-service.ts';
import { ROOT } from '../../support/source.ts';

test('the route of the worked change can be registered and called', async () => {
  const [sample] = fencedBlocks('docs/development/add-a-route.md');
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-route-'));
  const routes = ROUTES as AnyRoute[];
  const { length } = routes;
  onTestFinished(() => {
    routes.length = length;
    rmSync(folder, { recursive: true });
  });
  const api = join(ROOT, 'src/api').replaceAll('\\', '/');
  writeFileSync(join(folder, 'hash.ts'), sample!.code.replaceAll("'../", `'${api}/`));
  routes.push(...(await import(join(folder, 'hash.ts'))).hashRoutes);

  const service = createRecorder();
  service.databaseHash = () => ({ index: 7, hash: 'abc' });
  const app = createAskedApi({ service, about: { version: '1.2.3' } });
  expect(await (await app.request('/v1/hash')).json()).toMatchObject({ index: 7, hash: 'abc' });
});
