/** Each runtime reads a compressed SQLite file by itself: from the body of a request, or in a page from a stream. */
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { describe, expect, onTestFinished, test } from 'vitest';
import { browserNode } from '../../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../../support/build.ts';
import { NO_CHROMIUM, serveFiles } from '../../support/chromium.ts';
import { AWKWARD, NO_SQLITE } from '../../support/exports.ts';
import { expectEqual, fileWith } from '../../support/imports.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';

const SQL = `PRAGMA encoding = 'UTF-16be'; ${AWKWARD}`;
const WORKBOOK = readFileSync(
  new URL('../../integration/import-export/import/workbooks/xlsxwriter.xlsx', import.meta.url),
);
const WINDOWS_1252 = Buffer.from('name\nM\xfcller \x80\n', 'latin1');
const PADDED_MEMBERS = Uint8Array.of(...gzipSync('a,b\n1,2\n'), 0, 0, ...gzipSync('3,4\n'));

async function importsOverHttp(url: string): Promise<void> {
  const file = fileWith(SQL);
  const db = patientClient(url);
  onTestFinished(() => db.close());
  const headers = { accept: 'application/x-ndjson' };
  const response = await fetch(`${url}/v1/import`, {
    method: 'POST',
    headers,
    body: new Uint8Array(gzipSync(readFileSync(file))),
  });
  expect(await response.text()).toMatch(/\n\{"result":.*\n$/);
  await expectEqual(db, file);
  for (const [table, body] of Object.entries({ WORKBOOK, WINDOWS_1252 })) {
    const sheet = body === WORKBOOK ? '&sheet=Orders' : '';
    await fetch(`${url}/v1/import?table=${table}${sheet}`, {
      method: 'POST',
      body: new Uint8Array(body),
    });
    expect(await db.queryValue(`SELECT name FROM ${table} LIMIT 1`)).toMatch(/^Müller [&€]/);
  }
  const padded = await fetch(`${url}/v1/import?table=padded`, {
    method: 'POST',
    body: PADDED_MEMBERS,
  });
  expect(await padded.json()).toMatchObject({
    code: 'BAD_REQUEST',
    hint: expect.stringContaining('gunzip'),
  });
}

describe.skipIf(NO_SQLITE)('import', { timeout: 120_000 }, () => {
  for (const name of ['deno', 'bun'] as const) {
    const runtime = serverRuntime(name);
    test.skipIf(runtime.missing !== '')(
      `a compressed SQLite file is imported on ${name}`,
      async () => {
        const cluster = await ProcessCluster.create(1, [], [quorliteOn(runtime)]);
        onTestFinished(() => cluster.dispose());
        await cluster.start();
        await importsOverHttp(cluster.urls[0]!);
      },
    );
  }

  test.skipIf(MISSING_WORKERD !== '')(
    'a file is imported in a Worker that calls enableImport()',
    async () => {
      const worker = await WorkerdProcess.create({ entry: 'test/runtimes/import-worker.ts' });
      onTestFinished(() => worker.destroy());
      await worker.start();
      await importsOverHttp(worker.url);
    },
  );

  test.skipIf(NO_CHROMIUM !== null)('a file is imported in a web page', async () => {
    ensureBuilt();
    const files = await serveFiles(BROWSER_FOLDER);
    onTestFinished(() => files.close());
    const node = browserNode(files.url, { storage: "opfs('import')", inWorker: true });
    onTestFinished(() => node.dispose());
    await node.start();
    const file = fileWith(SQL);
    await node
      .page()
      .evaluate(
        `node.client.import(new Blob([Uint8Array.of(${[...gzipSync(readFileSync(file))]})]).stream())`,
      );
    await expectEqual(node.connect(), file);
    await node
      .page()
      .evaluate(
        `node.client.import(new File([Uint8Array.of(${[...WORKBOOK]})], 'book.xlsx'), { sheet: 'Orders' })`,
      );
    expect(await node.connect().queryValue('SELECT count(*) FROM book')).toBe(3);
    const padded = `node.client.import(Uint8Array.of(${PADDED_MEMBERS}), { table: 'padded' })`;
    expect(await node.page().evaluate(`${padded}.catch((error) => error.hint)`)).toContain(
      'gunzip',
    );
  });
});
