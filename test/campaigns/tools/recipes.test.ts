/** The recipes of docs/guides/compat/third-party-tools.md, and the limits that the page states. */
import { describe, expect, test } from 'vitest';
import { NO_GO } from '../../support/go.ts';
import { INSTALL_MS, NO_PYTHON } from '../../support/moto.ts';
import { python, runRecipe } from './recipes.ts';

const PYTHON_NOTE = NO_PYTHON ? ' (needs Python 3 with pip)' : '';

describe('recipes', { timeout: INSTALL_MS }, () => {
  test('better-auth', async () => {
    const { db, write, shell } = await runRecipe('better-auth');
    write(
      'race.mjs',
      `import { auth, client } from './auth.mjs';
      const signUp = (i) => auth.api.signUpEmail({ body: { name: 'x', email: i + '@example.com', password: 'a long password' } });
      await Promise.allSettled([1, 1, 2, 2].map(signUp));
      await client.close();`,
    );
    await shell('node race.mjs');
    expect(
      await db.queryColumn('SELECT email FROM user JOIN account ON userId = user.id ORDER BY 1'),
    ).toEqual(['1@example.com', '2@example.com', 'ada@example.com']);
    expect(await db.queryColumn('SELECT count(*) FROM user')).toEqual([3]);
  });

  test('Payload', async () => {
    const { db, write, shell } = await runRecipe('Payload');
    write(
      'duplicate.mjs',
      `await import('./app.mjs').catch((error) => console.log(error.cause.message));
      process.exit();`,
    );
    expect(await shell('node duplicate.mjs')).toContain('UNIQUE constraint failed: posts.title');
    expect(await db.queryColumn('SELECT title FROM posts')).toEqual(['Hello']);
  });

  test('Mastra', async () => {
    const { db, write, shell } = await runRecipe('Mastra');
    expect(await db.queryColumn('SELECT thread_id FROM mastra_messages')).toEqual(['t1']);
    const [source] = (await shell('cat app.mjs')).split('const memory');
    write(
      'workflow.mjs',
      `${source}
      import { createStep, createWorkflow } from '@mastra/core/workflows';
      import { z } from 'zod';
      const schemas = { inputSchema: z.any(), outputSchema: z.any() };
      const execute = async ({ resumeData, suspend }) => resumeData ?? suspend({});
      const flow = createWorkflow({ id: 'flow', ...schemas }).then(createStep({ id: 'wait', ...schemas, execute })).commit();
      mastra.addWorkflow(flow);
      const run = await flow.createRun({ runId: 'one' });
      const { status } = await (process.argv[2] ? run.resume({ step: 'wait', resumeData: 1 }) : run.start({ inputData: 0 }));
      console.log(status);
      await mastra.shutdown();`,
    );
    expect(await shell('node workflow.mjs')).toMatch(/^suspended$/m);
    expect(await shell('node workflow.mjs resume')).toMatch(/^success$/m);
  });

  test.skipIf(NO_PYTHON)(`SQLAlchemy and Alembic${PYTHON_NOTE}`, async () => {
    const { db, write, shell } = await runRecipe('SQLAlchemy and Alembic', await python());
    write('models.py', (await shell('cat models.py')).replace('str | None', 'str'));
    await shell('alembic revision --autogenerate; alembic upgrade head; alembic check');
    expect(await db.queryColumn('SELECT name FROM guests')).toEqual(['Ada']);
    await expect(db.execute('INSERT INTO guests (name) VALUES (NULL)')).rejects.toMatchObject({
      sqliteCode: 'SQLITE_CONSTRAINT_NOTNULL',
    });
  });

  test.skipIf(NO_PYTHON)(`Django${PYTHON_NOTE}`, async () => {
    const { db, write, shell } = await runRecipe('Django', await python());
    const names = () => db.queryColumn('SELECT username FROM auth_user ORDER BY 1');
    expect(await names()).toEqual(['ada', 'bob']);
    write(
      'admin.py',
      `import django
django.setup()
from django.contrib.auth.models import User
from django.db import connection
from django.test import Client
browser = Client(headers={"host": "localhost"})
browser.force_login(User.objects.create_superuser("root"))
print(browser.get("/admin/auth/user/?q=bob").status_code)
connection.close()`,
    );
    expect(await shell('python3 admin.py')).toBe('200\n');
    const byDate = "print(User.objects.filter(date_joined__date='2020-01-01').count())";
    await expect(shell(`python3 manage.py shell -c "${byDate}"`)).rejects.toThrow(
      'no such function',
    );
    await shell('python3 manage.py flush --no-input');
    expect(await names()).toEqual([]);
  });

  test.skipIf(NO_GO)(`goose${NO_GO ? ' (needs Go)' : ''}`, async () => {
    const { db, write, shell } = await runRecipe('goose', { ...process.env, CGO_ENABLED: '0' });
    write('migrations/3_fails.sql', '-- +goose Up\nDELETE FROM visits;\nnonsense;\n');
    await expect(shell('goose up')).rejects.toThrow('3_fails.sql');
    expect(await db.queryColumn('SELECT guest FROM visits')).toEqual([1]);
    await shell('goose reset');
    expect(await db.query("SELECT 1 FROM sqlite_schema WHERE name = 'guests'")).toEqual([]);
  });
});
