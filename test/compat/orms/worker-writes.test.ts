/**
 * The complete application of the Workers guide under load, on workerd with the default limits.
 *
 * When the object is reset or a response is lost, the Worker's client retries, so each request must succeed. A kill of
 * workerd also ends the Worker, so a request that it interrupts may or may not have been applied.
 */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ciOrCampaign } from '../../support/campaign.ts';
import { samples, writeFiles } from '../../support/doc-samples.ts';
import { together, useProject } from '../../support/orm-cluster.ts';
import { ROOT } from '../../support/source.ts';
import { MISSING_WORKERD, strictProfile, WorkerdProcess } from '../../support/workerd-kit.ts';

const WRITES = ciOrCampaign(600, 100_000);
const KILLS = ciOrCampaign(2, 10);
const FAULTS = { resetRate: ciOrCampaign(0.003, 0.0001), retryableRate: 0.02 };
const CLIENTS = 16;
const TOKEN = 'a-secret-of-16-characters';
/** Adds the route that `WorkerdProcess.start` waits for. */
const ENTRY = `
  import app from './index.ts';
  export { Database } from './index.ts';
  export default app.get('/livez', (c) => c.text('ok'));`;

interface Note {
  readonly id: number;
  readonly text: string;
}

const project = useProject(0);

async function createApplication(): Promise<WorkerdProcess> {
  writeFiles(project.folder, samples(['schema.ts', 'index.ts'], 'docs/guides/workers.md'));
  symlinkSync(join(ROOT, 'node_modules/hono'), join(project.folder, 'node_modules/hono'));
  await project.tool(
    'drizzle-kit',
    'generate',
    '--dialect=sqlite',
    '--driver=durable-sqlite',
    '--schema=schema.ts',
  );
  return WorkerdProcess.create({
    entry: project.write('entry.ts', ENTRY),
    className: 'Database',
    variables: () => ({ QUORLITE_LOG: 'warn', QUORLITE_SECRET_API: TOKEN }),
  });
}

async function readNotes(worker: WorkerdProcess): Promise<Note[]> {
  const sql = 'SELECT id, text FROM notes WHERE id > ? ORDER BY id LIMIT 500';
  const notes: Note[] = [];
  for (;;) {
    const params = [notes.at(-1)?.id ?? 0];
    const { status, detail, rows = [] } = await worker.post('/db/v1/query', { sql, params }, TOKEN);
    expect(status, detail).toBe(200);
    if (rows.length === 0) return notes;
    for (const [id, text] of rows) notes.push({ id: Number(id), text: String(text) });
  }
}

test.skipIf(MISSING_WORKERD !== '')(
  `none of ${WRITES} writes is refused, lost or doubled across resets and kills`,
  { timeout: ciOrCampaign(300_000, 3_600_000) },
  async () => {
    const worker = await createApplication();
    onTestFinished(() => worker.destroy());
    const acknowledged = new Map<string, number>();
    const interrupted = new Set<string>();
    const faults = { resets: 0, lostResponses: 0 };
    let sent = 0;
    let isKilled = false;

    async function write(): Promise<void> {
      const text = `note ${sent++}`;
      try {
        const response = await fetch(`${worker.url}/notes`, { method: 'POST', body: text });
        if (response.status !== 201)
          expect.fail(`${text}: ${response.status}\n${worker.output.slice(-4000)}`);
        acknowledged.set(text, ((await response.json()) as Note).id);
      } catch (error) {
        if (!isKilled || !(error instanceof TypeError)) throw error;
        interrupted.add(text);
      }
    }
    async function writeUntilKilled(): Promise<void> {
      while (!isKilled) await write();
    }
    async function killAfter(writes: number): Promise<void> {
      while (acknowledged.size < writes) await write();
      const { resets, retryable } = await strictProfile(worker);
      expect(resets).toMatchObject({ cpu: 0, memory: 0 });
      faults.resets += resets.deployment;
      faults.lostResponses += retryable;
      isKilled = true;
      await worker.kill();
    }

    for (let round = 1; round <= KILLS; round++) {
      await worker.start();
      isKilled = false;
      await strictProfile(worker, { ...FAULTS, seed: round });
      await Promise.all([
        killAfter((WRITES * round) / KILLS),
        together(CLIENTS - 1, writeUntilKilled),
      ]);
    }

    await worker.start();
    const notes = await readNotes(worker);
    const stored = new Map(notes.map(({ id, text }) => [text, id]));
    expect({
      doubled: notes.filter(({ id, text }) => stored.get(text) !== id),
      lost: [...acknowledged].filter(([text, id]) => stored.get(text) !== id),
      unsent: notes.filter(({ text }) => !acknowledged.has(text) && !interrupted.has(text)),
    }).toEqual({ doubled: [], lost: [], unsent: [] });
    expect(faults.resets).toBeGreaterThan(0);
    expect(faults.lostResponses).toBeGreaterThan(0);
  },
);
