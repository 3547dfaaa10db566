/** The recipes of docs/guides/third-party-tools.md, and the limits that the page states. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { INSTALL_MS, NO_PYTHON, pythonEnvironment } from '../backup/moto.ts';
import { NO_GO } from '../kit/go.ts';
import { runRecipe } from './recipes.ts';

const PYTHON_NOTE = NO_PYTHON ? ' (needs Python 3 with pip)' : '';

function python(): Promise<NodeJS.ProcessEnv> {
  return pythonEnvironment(join(import.meta.dirname, 'requirements.txt'), ['--no-deps']);
}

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
    const { db, shell } = await runRecipe('Payload');
    await expect(shell('node app.mjs')).rejects.toThrow('UNIQUE constraint failed: posts.title');
    expect(await db.queryColumn('SELECT title FROM posts')).toEqual(['Hello']);
  });

  test('Mastra', async () => {
    const { db, write, shell } = await runRecipe('Mastra');
    expect(await db.queryColumn('SELECT thread_id FROM mastra_messages')).toEqual(['t1']);
    const source = await shell('head -n 6 app.mjs');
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
    expect(await shell('node workflow.mjs; node workflow.mjs resume')).toBe('suspended\nsuccess\n');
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
