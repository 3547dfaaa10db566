/**
 * Random sequences of SQL, file operations, restarts and crashes, on one and on two instances. One program on real SQLite
 * runs them too. Each step has the same result or fails, and no acknowledged row is lost.
 * `files-generated-faults.long.test.ts` adds outages, full disks and new machines.
 *
 * The seed fixes the steps, and the file change at which each crash happens. Only background work can shift that count.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { hasData, inspect } from '../../../../src/features/drop-in/mirror/stamp.ts';
import { createRandom, type Random } from '../../../../src/tools/simulator/virtual/random.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign, seeds } from '../../../support/campaign.ts';
import { type DriverProcess, scratchDirectory } from '../../../support/driver-process.ts';
import {
  startApplication,
  startCluster,
  startOriginal,
  WITH_CRASH_POINTS,
  withSqlite,
} from '../../../support/file-application.ts';
import { withHistory } from './history.ts';

ensureBuilt();

const FILES = ['a.db', 'b.db', 'd/a.db', 'd/c.db'];
/** In a short run, both sequences are long enough for a crash during a file operation. */
const STEPS = { 1: ciOrCampaign(60, 300), 2: ciOrCampaign(30, 150) };
const CRASH_POINTS = 40;
const CRASH_DELAYS_MS = { 1: 40, 2: 700 };

type State = { readonly [file: string]: unknown[] | null };

interface Step {
  readonly code: string;
  readonly changesFiles: boolean;
  /** The row that it may insert. */
  readonly value: number;
}

const DIRECTORY = `fs.mkdirSync('d', { recursive: true });`;
const STATE = `return Object.fromEntries(${JSON.stringify(FILES)}.map((file) => [file, fs.existsSync(file) ? withFile(file, valuesOf) : null]))`;
/** A connection that stays open, until a step changes its file. With SQLite, it would continue on the unlinked one. */
const CLOSE = 'for (const db of Object.values(self.open ?? {})) db.close(); self.open = {};';

/** A new copy is a local file until the program opens it for writing, so the steps that make one open it. */
function randomStep(random: Random, value: number): Step {
  const [file, other] = [0, 1].map(() => JSON.stringify(FILES[random.below(FILES.length)]));
  const kept = `((self.open ??= {})[${file}] ??= new DatabaseSync(${file}))`;
  const sql = [
    `add(${file}, ${value})`,
    `add(${file}, ${value})`,
    `insert(${kept}, ${value})`,
    `insert(${kept}, ${value}); return fs.statSync(${file}).size`,
    `withFile(${file}, (db) => { insert(db, ${value}); db.exec('DELETE FROM t WHERE value % 3 = 0; VACUUM') })`,
    `return values(${file})`,
    `return [fs.existsSync(${file}), fs.readdirSync('d').sort()]`,
    `return (await fs.promises.stat(${file})).size`,
  ];
  const files = [
    `fs.unlinkSync(${file})`,
    `await fs.promises.rename(${file}, ${other})`,
    `fs.copyFileSync(${file}, ${other}); return withFile(${other}, valuesOf)`,
    `fs.writeFileSync(${other}, fs.readFileSync(${file})); return withFile(${other}, valuesOf)`,
    `fs.rmSync('d', { recursive: true }); fs.mkdirSync('d')`,
    `fs.truncateSync(${file}); return withFile(${file}, valuesOf)`,
  ];
  const changesFiles = random.below(3) === 0;
  const choices = changesFiles ? files : sql;
  return { code: choices[random.below(choices.length)]!, changesFiles, value };
}

function outcomeOf(running: Promise<unknown>): Promise<unknown> {
  return running.then(
    (value) => ({ value }),
    (error) => ({ failure: error.code }),
  );
}

/** Overwriting a file that only the cluster has is refused, until the program has read it. */
function runWithDownload(app: DriverProcess, code: string): Promise<unknown> {
  return app.run(code).catch((error) => {
    const path = /^EBUSY: .* failed: (.+) is missing on this machine/.exec(error.message)?.[1];
    if (path === undefined || hasData(inspect(path))) throw error;
    return app.run(`fs.readFileSync(${JSON.stringify(path)}); ${code}`);
  });
}

async function runSequence(seed: number, count: 1 | 2, history: string[]): Promise<void> {
  // A timer also hits the points between two requests. Only the campaigns have such seeds.
  const isTimed = seed % 3 === 0;
  const random = createRandom(`${seed} ${count}`);
  const env = count === 1 ? {} : (await startCluster()).env;
  const directories = Array.from({ length: count }, scratchDirectory);
  const original = startOriginal(scratchDirectory());
  const apps = directories.map((cwd) => startApplication(cwd, env, WITH_CRASH_POINTS));
  for (const program of [original, ...apps]) await program.run(DIRECTORY);

  async function restart(at: number): Promise<void> {
    // The machine may lose its files.
    if (random.below(3) === 0) {
      const lost = ['a.db', 'b.db-quorlite', 'd'][random.below(3)]!;
      history.push(`${at}: loses ${lost} after ${history.at(-1)}`);
      rmSync(join(directories[at]!, lost), { recursive: true, force: true });
    }
    apps[at] = startApplication(directories[at]!, env, WITH_CRASH_POINTS);
    await apps[at].run(DIRECTORY);
  }

  /** The step may have been applied to some of its files. The original continues from that state. */
  async function crashDuring(at: number, { code, changesFiles, value }: Step): Promise<void> {
    const before = await original.run<State>(STATE);
    await outcomeOf(original.run(code));
    const after = await original.run<State>(STATE);
    const when = 1 + random.below(isTimed ? CRASH_DELAYS_MS[count] : CRASH_POINTS);
    history.push(`${history.pop()}, and crashes at ${isTimed ? 'millisecond' : 'change'} ${when}`);
    const running = outcomeOf(apps[at]!.run(isTimed ? code : `crashAt(${when}); ${code}`));
    await (isTimed ? Promise.race([running, sleep(when)]) : running);
    await apps[at]!.kill();
    await running;
    await restart(at);
    const state = await apps[at]!.run<State>(STATE);
    const rows = (one: State) => new Set(Object.values(one).flat());
    const [kept, found] = [rows(after), rows(state)];
    const lost = [...rows(before)].filter(
      (row) => row !== null && kept.has(row) && !found.has(row),
    );
    expect(lost, 'lost rows').toEqual([]);
    for (const file of FILES) {
      const possible = new Set([...(before[file] ?? []), ...(after[file] ?? []), value]);
      expect(
        (state[file] ?? []).filter((row) => !possible.has(row)),
        `unknown rows in ${file}`,
      ).toEqual([]);
    }
    // An interrupted delete or rename can leave a sidecar without its file, which listings show.
    if (changesFiles)
      for (const file of FILES.filter((one) => state[one] === null))
        rmSync(join(directories[at]!, `${file}-quorlite`), { recursive: true, force: true });
    // The pages must be equal too, for the sizes.
    for (const file of FILES) {
      const read = `return fs.existsSync('${file}') && fs.readFileSync('${file}').subarray(0, fs.statSync('${file}').size).toString('base64')`;
      const bytes = await apps[at]!.run(read);
      await original.run(`${CLOSE} fs.rmSync('${file}', { force: true });
        if (${bytes !== false}) fs.writeFileSync('${file}', Buffer.from('${bytes}', 'base64'))`);
    }
  }

  for (let step = 0; step < STEPS[count]; step++) {
    const at = random.below(count);
    const next = randomStep(random, history.length + 1);
    const { code, changesFiles } = next;
    const event = random.below(25);
    history.push(`${at}: ${code}`);
    if (changesFiles || event === 0)
      for (const program of [original, ...apps]) await program.run(CLOSE);
    if (event === 0) await crashDuring(at, next);
    else {
      const expected = await outcomeOf(original.run(code));
      const actual = await outcomeOf(runWithDownload(apps[at]!, code));
      expect(actual).toEqual(expected);
    }
    if (event !== 1 && event !== 2) continue;
    history.push(`${at}: ${event === 1 ? 'exits' : 'is killed'}`);
    await (event === 1 ? apps[at]!.end() : apps[at]!.kill());
    await restart(at);
  }

  const state = await original.run<State>(STATE);
  for (const [at, app] of apps.entries()) {
    history.push(`${at}: reads all files, and exits`);
    expect(await app.run(STATE)).toEqual(state);
    await app.end();
    for (const file of FILES.filter((one) => state[one]?.length))
      expect(withSqlite(join(directories[at]!, file)), file).toEqual(state[file]);
  }
}

describe.for([1, 2] as const)('%i instances', (count) => {
  test.for(seeds(1))('match one program on SQLite: seed %i', { timeout: 300_000 }, (seed) =>
    withHistory((history) => runSequence(seed, count, history)),
  );
});
