/** SIGTERM and SIGINT update the mirrors of declared files, and otherwise have their usual effect. */
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { scratchDirectory } from '../../../support/driver-process.ts';
import { startApplication, withSqlite } from '../../../support/file-application.ts';
import { SERVER_RUNTIMES } from '../../../support/runtimes.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

const DECLARED = { QUORLITE_REPLICATED_FILES: 'a.db' };
const START = `self.db = new DatabaseSync('a.db'); insert(self.db, 1); self.db.exec('PRAGMA wal_checkpoint');`;
const COUNT = `return process.listenerCount('SIGTERM')`;
/** The flush is limited to 20 waits. Longer ones keep a slow machine from reaching that limit. */
const PATIENT =
  'const { wait } = Atomics; Atomics.wait = (words, at, value) => wait(words, at, value, 3000);';

describe('a signal', () => {
  for (const runtime of SERVER_RUNTIMES) {
    test.skipIf(runtime.missing)(
      `is left to a listener, and otherwise updates the mirror, on ${runtime.name}`,
      async () => {
        const cwd = scratchDirectory();
        const app = startApplication(cwd, DECLARED, runtime);
        await app.run(`${START} ${PATIENT} process.emit('SIGTERM')`);
        const apis = [['process.on', 'process.off', 1]];
        if (runtime.name.startsWith('deno'))
          apis.push(['Deno.addSignalListener', 'Deno.removeSignalListener', 0]);
        for (const [add, remove, count] of apis) {
          await app.run(
            `self.received = new Promise((done) => ${add}('SIGTERM', self.listener = () => done()))`,
          );
          expect(await app.run(`self.db.exec('UPDATE t SET padding = random()'); ${COUNT}`)).toBe(
            count,
          );
          app.signal('SIGTERM');
          await app.run(`await self.received; ${remove}('SIGTERM', self.listener)`);
          await app.run(`self.db.exec('UPDATE t SET padding = random()')`);
        }
        await app.run('insert(self.db, 2)');
        app.signal('SIGTERM');
        expect(await app.ended).toBeNull();
        expect(withSqlite(join(cwd, 'a.db'))).toEqual([1, 2]);
      },
    );
  }

  test('ends a program that raises it again only if it counts no other listener', async () => {
    const cwd = scratchDirectory();
    const app = startApplication(cwd, DECLARED);
    await app.run(`${START} ${PATIENT} process.on('SIGINT', function listener() {
      if (process.listenerCount('SIGINT') === 1) process.off('SIGINT', listener).kill(process.pid, 'SIGINT');
      process.exit(1);
    }); insert(self.db, 2)`);
    app.signal('SIGINT');
    expect(await app.ended).toBeNull();
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([1, 2]);
  });
});
