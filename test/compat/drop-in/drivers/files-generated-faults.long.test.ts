/**
 * Random sequences of file operations during outages, on full disks and on new machines. Any step may fail, so no step depends
 * on the short timeout. No step loses a row of a protected file. From a replaceable one, only a deliberate delete, rename or overwrite
 * takes rows, and an undo point keeps those. `files-generated.long.test.ts` compares the results without faults.
 *
 * The seed fixes the calls and the faults, and processes are killed only between calls. Time decides which calls time out.
 */

import { once } from 'node:events';
import { copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { createRandom, type Random } from '../../../../src/tools/simulator/virtual/random.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign, seeds } from '../../../support/campaign.ts';
import {
  type DriverProcess,
  REPLACEABLE,
  scratchDirectory,
  type Variables,
} from '../../../support/driver-process.ts';
import {
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';
import { freePorts } from '../../../support/process-cluster.ts';
import { NODE } from '../../../support/runtimes.ts';
import { canMount, mountSmallDisk, type SmallDisk } from '../../../support/small-disk.ts';
import { withHistory } from './history.ts';

ensureBuilt();

const INITIAL = ['a.db', 'd/a.db', 'd/c.db'];
const FILES = [...INITIAL, 'b.db'];
const DECLARED = { QUORLITE_REPLICATED_FILES: '*.db,d/*.db' };
const DISK_MEGABYTES = 8;
const ROUNDS = ciOrCampaign(1, 3);

type Fault = 'outage' | 'full disk';
type Outcome = { readonly value?: unknown; readonly error?: { code: unknown; message: string } };

/** How programs find out whether this is their first start. */
const TESTS = [
  'return fs.existsSync(file)',
  'await fs.promises.access(file); return true',
  'return fs.statSync(file).isFile()',
];
const READS = [
  'return values(file).join()',
  "return fs.readFileSync(file).toString('latin1').match(/<row \\d+>/g)?.join() ?? ''",
];
/** These destroy `file`. */
const RESETS = [
  "fs.copyFileSync('seed', file)",
  "await fs.promises.cp('seed', file)",
  "fs.copyFileSync('seed', 'next'); fs.renameSync('next', file)",
  "await pipeline(fs.createReadStream('seed'), fs.createWriteStream(file))",
  "fs.writeFileSync(file, '')",
  'fs.rmSync(file, { force: true })',
];
const CHANGES = [
  ...RESETS,
  'await fs.promises.unlink(file)',
  'fs.truncateSync(file)',
  "fs.closeSync(fs.openSync(file, 'w'))",
  "fs.appendFileSync(file, 'text')",
  'fs.renameSync(file, unused)',
  'await fs.promises.rename(file, other)',
  'fs.copyFileSync(other, file)',
  "fs.rmSync('d', { recursive: true })",
  "fs.renameSync('d', unused)",
];

/** The only way to the cluster. */
interface Relay {
  readonly url: string;
  setCut(isCut: boolean): void;
}

async function startRelay(port: number): Promise<Relay> {
  const sockets = new Set<Socket>();
  let isOpen = true;
  function forward(from: Socket, to: Socket): void {
    sockets.add(from);
    from.on('error', () => {});
    from.on('close', () => {
      sockets.delete(from);
      to.destroy();
    });
    from.pipe(to);
  }
  const server = createServer({ noDelay: true }, (near) => {
    if (!isOpen) {
      near.destroy();
      return;
    }
    const far = connect({ host: '127.0.0.1', port, noDelay: true });
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    setCut(isCut) {
      isOpen = !isCut;
      if (isCut) for (const socket of sockets) socket.destroy();
    },
  };
}

interface Setup {
  readonly history: string[];
  readonly random: Random;
  readonly isProtected: boolean;
  readonly client: Client;
  readonly relay: Relay;
  /** Has `seed`, and the mount point `disk`. */
  readonly directory: string;
  /** Has the directory of each machine. */
  readonly disk: SmallDisk;
}

class Sequence {
  readonly history: string[];
  /** The acknowledged rows that each file must have. */
  readonly rows = new Map<string, string[]>(FILES.map((file) => [file, []]));
  readonly #setup: Setup;
  readonly #acknowledged: string[] = [];
  /** The files of a failed change, which may still take effect while its process runs. */
  readonly #unsettled = new Set<string>();
  #machine = 0;
  #app!: DriverProcess;

  constructor(setup: Setup) {
    this.history = setup.history;
    this.#setup = setup;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#setup.random.below(choices.length)]!;
  }

  #pathOf(file: string): string {
    return join(this.#setup.disk.outside, `${this.#machine}`, file);
  }

  replaceMachine(): void {
    this.history.push('a new machine');
    rmSync(this.#pathOf('.'), { recursive: true, force: true });
    this.#machine++;
    mkdirSync(this.#pathOf('.'));
    copyFileSync(join(this.#setup.directory, 'seed'), this.#pathOf('seed'));
  }

  start(env: Variables): void {
    const { directory, disk } = this.#setup;
    this.history.push(`starts with ${JSON.stringify(env)}`);
    const cwd = join(directory, 'disk', `${this.#machine}`);
    const command = [...disk.through, `--wdns=${cwd}`, process.execPath];
    this.#app = startApplication(directory, env, { ...NODE, command });
  }

  async kill(): Promise<void> {
    const { client, relay } = this.#setup;
    this.history.push('is killed');
    await this.#app.kill();
    relay.setCut(true);
    // This write is applied after all that the node has received.
    await client.execute(`PRAGMA user_version = ${this.history.length}`);
    relay.setCut(false);
    this.#unsettled.clear();
    const names = (await client.databases.list()).map(({ name }) => name);
    const kept = (await Promise.all(names.map((name) => this.#rowsOf(name)))).flat();
    expect(kept, 'all databases and undo points').toEqual(
      expect.arrayContaining(this.#acknowledged),
    );
  }

  setFault(fault: Fault | null): void {
    const { disk, relay } = this.#setup;
    this.history.push(fault ?? 'no fault');
    relay.setCut(fault === 'outage');
    const filler = join(disk.outside, 'filler');
    if (fault !== 'full disk') rmSync(filler, { force: true });
    else expect(() => writeFileSync(filler, Buffer.alloc(DISK_MEGABYTES << 20))).toThrow('ENOSPC');
  }

  async #rowsOf(name: string): Promise<unknown[]> {
    try {
      const rows = await this.#setup.client.database(name).query('SELECT value FROM t');
      return rows.map(({ value }) => value);
    } catch (error) {
      const { code, message } = error as { code: string; message: string };
      if (code === 'NOT_FOUND' || message.includes('no such table')) return [];
      throw error;
    }
  }

  /** Runs a step, and checks the cluster afterwards. */
  async #run(code: string, file: string, other: string = ''): Promise<Outcome> {
    const paths = JSON.stringify([file, other, `moved${this.history.length}`]);
    const outcome: Outcome = await this.#app
      .run(`const [file, other, unused] = ${paths}; ${code}`)
      .then(
        (value) => ({ value }),
        ({ code, message }) => ({ error: { code, message } }),
      );
    this.history.push(`  ${file} ${other}: ${code} => ${JSON.stringify(outcome)}`);
    expect(outcome.error?.message ?? '').not.toContain('the process has ended');
    for (const [name, rows] of this.rows)
      if (rows.length > 0)
        expect(await this.#rowsOf(name.replace('/', '@')), name).toEqual(
          expect.arrayContaining(rows),
        );
    return outcome;
  }

  async add(file: string): Promise<Outcome> {
    const row = `<row ${this.history.length}>`;
    const outcome = await this.#run(
      `fs.mkdirSync('d', { recursive: true }); add(file, '${row}')`,
      file,
    );
    if (outcome.error || this.#unsettled.has(file)) return outcome;
    this.rows.get(file)!.push(row);
    this.#acknowledged.push(row);
    return outcome;
  }

  /** Tests for a file or reads it. Returns false if a careless program would take it for missing. */
  async look(file: string, code: string): Promise<boolean> {
    const rows = this.rows.get(file)!;
    const isPresent = existsSync(this.#pathOf(file));
    const { value, error } = await this.#run(code, file);
    if (rows.length === 0) return !error && value !== false;
    expect(error?.code, 'a database is never absent').not.toBe('ENOENT');
    if (!TESTS.includes(code)) {
      if (!error) for (const row of rows) expect(value, 'a read is current').toContain(row);
    } else if (isPresent || !error) expect(value, 'a test finds the file').toBe(true);
    return !error;
  }

  /** First-start code, during which the fault ends. It must not lose a row in either mode. */
  async seedIfMissing(): Promise<void> {
    const file = this.pick(INITIAL);
    const reset = this.pick(RESETS);
    const isFound = await this.look(file, this.pick([...TESTS, READS[1]!]));
    this.setFault(null);
    if (isFound) return;
    // A supervisor or a loop repeats it.
    for (let attempt = 0; attempt < 2; attempt++) {
      const { error } = await this.#run(reset, file);
      if (error && this.rows.get(file)!.length === 0) this.#unsettled.add(file);
    }
  }

  async change(code: string, file: string): Promise<void> {
    const other = this.pick(FILES);
    const named = code.includes('(file, other)') ? [file, other] : [file];
    const targets = code.includes("'d'") ? FILES.filter((one) => one.startsWith('d/')) : named;
    const given = this.#setup.isProtected ? [] : targets;
    for (const target of given) this.rows.set(target, []);
    const { error } = await this.#run(code, file, other);
    if (error) for (const target of given) this.#unsettled.add(target);
  }

  async tryEveryChange(): Promise<void> {
    for (const code of CHANGES) await this.change(code, this.pick(INITIAL));
  }

  async randomSteps(count: number): Promise<void> {
    for (let step = 0; step < count; step++) {
      const kind = this.pick(['add', 'look', 'change']);
      if (kind === 'add') await this.add(this.pick(FILES));
      else if (kind === 'look') await this.look(this.pick(FILES), this.pick([...TESTS, ...READS]));
      else await this.change(this.pick(CHANGES), this.pick(FILES));
    }
  }
}

async function runSequence(seed: number, isProtected: boolean, history: string[]): Promise<void> {
  const [port] = await freePorts(1);
  const relay = await startRelay(port!);
  const { node } = await startCluster({ listen: `127.0.0.1:${port}`, advertise: relay.url });
  const directory = scratchDirectory();
  withSqlite(join(directory, 'seed'), 'CREATE TABLE t (value, padding)');
  const disk = await mountSmallDisk(join(directory, 'disk'), DISK_MEGABYTES);
  onTestFinished(() => disk.close());
  const random = createRandom(`${seed} ${isProtected}`);
  const sequence = new Sequence({
    history,
    random,
    isProtected,
    client: node.client,
    relay,
    directory,
    disk,
  });
  const env = { QUORLITE_URL: relay.url, ...(isProtected ? DECLARED : REPLACEABLE) };

  sequence.replaceMachine();
  sequence.start(env);
  for (const file of INITIAL) expect((await sequence.add(file)).error).toBeUndefined();
  if (isProtected) await sequence.tryEveryChange();
  await sequence.kill();

  for (let start = 0; start < 2 * ROUNDS; start++) {
    if (start % 2 === 1) sequence.replaceMachine();
    sequence.start({ ...env, QUORLITE_TIMEOUT_MS: '700' });
    const faults = sequence.pick<Fault[]>([
      ['outage', 'full disk'],
      ['full disk', 'outage'],
    ]);
    for (const fault of faults) {
      sequence.setFault(fault);
      // In an outage, most steps take the whole timeout.
      await sequence.randomSteps(fault === 'outage' ? 1 : 6);
      await sequence.seedIfMissing();
      await sequence.randomSteps(4);
    }
    await sequence.kill();
  }

  if (isProtected) {
    // The catalog also protects them from a script that lists them as replaceable.
    sequence.start({ QUORLITE_URL: relay.url });
    await sequence.tryEveryChange();
    await sequence.kill();
  }
  history.push('a new machine reads all files');
  const expected = [...sequence.rows].filter(([, rows]) => rows.length > 0);
  const files = JSON.stringify(expected.map(([file]) => file));
  const read = `return ${files}.map((file) => fs.existsSync(file) && values(file))`;
  expect(await runOnce(scratchDirectory(), env, read)).toEqual(
    expected.map(([, rows]) => expect.arrayContaining(rows)),
  );
}

describe.skipIf(!canMount())('under faults', { timeout: 300_000 }, () => {
  test.for(seeds(1))('no file call loses a row of a protected file: seed %i', (seed) =>
    withHistory((history) => runSequence(seed, true, history)),
  );
  test.for(seeds(1))(
    'only a deliberate change takes rows from a replaceable file: seed %i',
    (seed) => withHistory((history) => runSequence(seed, false, history)),
  );
});
