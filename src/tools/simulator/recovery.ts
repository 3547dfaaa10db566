/**
 * Loses all nodes, and runs `cluster recover` on a disk that lacks the last writes. It then loses the successor too, and
 * recovers that or an earlier disk again. The command may have a wrong clock, and may lose power. No number may be issued
 * twice, and no lost one may be accepted.
 */
import type { Client } from '../../client/contract.ts';
import { createEmbeddedClient } from '../../client/embedded.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { openClusterRecovery } from '../../node/recovery/force-new-cluster.ts';
import { timing } from '../../node/replica/timing.ts';
import { silentLogger } from '../../platform/logger.ts';
import type { QuorliteError } from '../../util/error.ts';
import { MAIN } from '../../wire/databases.ts';
import { IssuedNumbers } from './checkers/issued-numbers.ts';
import type { Cluster } from './cluster/cluster.ts';
import { copyDisk } from './cluster/copy-disk.ts';
import {
  openVirtualNode,
  openVirtualStorage,
  urlOf,
  type VirtualNode,
  type VirtualNodeOptions,
} from './cluster/virtual-node.ts';
import { demand } from './contract.ts';
import type { VirtualProcess } from './virtual/process.ts';
import type { Random } from './virtual/random.ts';

const RECOVERIES = 3;
const YEAR_MS = 365 * 86_400_000;
const DOWNTIME_MS = 10_000;
const TIMEOUT_MS = 60_000;
/** About as many file operations as the command needs to write its result. */
const FILE_OPERATIONS = 30;
const KEPT = 'kept';
/** A database that only the lost part of each history has. */
const LOST = 'lost';
const INSERT = 'INSERT INTO recovered DEFAULT VALUES';

/** What remains of a cluster. */
interface Remains {
  readonly writeDisk: (target: VirtualProcess) => void;
  readonly numbers: IssuedNumbers;
  /** The last log index that each database has returned. */
  readonly lostIndexes: ReadonlyMap<string, number>;
}

export class RecoveryDrill {
  readonly #cluster: Cluster;
  readonly #random: Random;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#random = cluster.run.world.random.split('recovery');
  }

  async execute(): Promise<void> {
    const { run, members, machines, keys } = this.#cluster;
    const intact = members.filter(({ damaged }) => !damaged);
    if (intact.length === 0) return;
    const survivor = this.#random.pick(intact);
    const first = clientOf(survivor.node!, survivor.process);
    await first.settings.set({ changeMs: 3_600_000 });
    for (const name of [MAIN, KEPT]) await create(first, name);
    const all = [await this.#serve(first, survivor.process, new IssuedNumbers())];
    const given = this.#cluster.configure(survivor);
    const options = {
      ...given,
      options: { ...given.options, role: 'voter', openBackups: undefined, sendWebhooks: undefined },
    } as const;
    for (const machine of machines) {
      machine.staysDown = true;
      machine.process.kill();
    }
    const host = run.world.createProcess('successor');
    host.kill();
    for (let round = 1; round <= RECOVERIES; round++) {
      const remains = this.#random.pick(all);
      host.wipe();
      remains.writeDisk(host);
      await this.#recover(host, options);
      host.restart();
      keys?.apply(host);
      const db = clientOf(openVirtualNode(host, options), host);
      await db.ready();
      for (const name of [MAIN, KEPT])
        await checkRefused(db.database(name), remains.lostIndexes.get(name)!);
      all.push(await this.#serve(db, host, new IssuedNumbers(remains.numbers)));
      host.kill();
      run.count('recoveries');
    }
  }

  /** Issues numbers before and after the last write that the disk keeps. */
  async #serve(db: Client, host: VirtualProcess, numbers: IssuedNumbers): Promise<Remains> {
    for (const name of [MAIN, KEPT]) await issue(db, name, numbers);
    // This node has then stored those writes.
    await db.query('SELECT 1');
    const writeDisk = copyDisk(host);
    await create(db, LOST);
    const lostIndexes = new Map<string, number>();
    for (let left = this.#random.between(1, 3); left > 0; left--)
      for (const name of [MAIN, KEPT, LOST]) lostIndexes.set(name, await issue(db, name, numbers));
    await db.close();
    return { writeDisk, numbers, lostIndexes };
  }

  async #recover(host: VirtualProcess, options: VirtualNodeOptions): Promise<void> {
    const { run } = this.#cluster;
    await run.sleep(DOWNTIME_MS);
    host.start();
    const errorMs = this.#random.pick([0, 0, -host.platform.clock.wallMs(), 300 * YEAR_MS]);
    host.clock.jumpWall(errorMs);
    if (errorMs !== 0) run.count('recoveries with a wrong clock');
    if (this.#random.chance(0.5)) {
      const command = this.#runCommand(host, options, this.#random.below(FILE_OPERATIONS));
      const ended = command.catch((error) => {
        if (host.alive) throw error;
      });
      await Promise.race([ended, run.until(() => !host.alive, TIMEOUT_MS)]);
      if (!host.alive) run.count('recoveries interrupted');
      host.disk.plan = null;
      host.crash();
    }
    await this.#runCommand(host, options, Infinity);
    host.clock.jumpWall(-errorMs);
    host.crash();
  }

  /** The process dies after `operations` file operations of the part that writes. */
  async #runCommand(
    host: VirtualProcess,
    given: VirtualNodeOptions,
    operations: number,
  ): Promise<void> {
    const { node, engine, options } = given;
    host.restart();
    this.#cluster.keys?.apply(host);
    const recovery = await openClusterRecovery({
      node,
      url: urlOf(node),
      before: null,
      platform: host.platform,
      storage: openVirtualStorage(host, given),
      engine,
      extraEngines: options.extraEngines,
      limits: DEFAULT_LIMITS,
      timing: timing({ heartbeatMs: options.heartbeatMs!, electionMs: options.electionMs! }),
      logger: silentLogger,
    });
    let left = operations;
    host.disk.plan = () => (left-- === 0 ? { type: 'crash' } : null);
    await recovery.restart();
    await recovery.close();
  }
}

function clientOf({ service }: VirtualNode, { platform }: VirtualProcess): Client {
  return createEmbeddedClient(service, { platform, timeoutMs: TIMEOUT_MS });
}

async function create(db: Client, name: string): Promise<void> {
  if (name !== MAIN) await db.databases.create(name);
  await db.database(name).execute('CREATE TABLE recovered (id INTEGER PRIMARY KEY)');
}

/** Takes a number of each series. Resolves to the log index of the last write. */
async function issue(client: Client, name: string, numbers: IssuedNumbers): Promise<number> {
  const db = client.database(name);
  const lock = await db.lock('recovered');
  numbers.add(`${name}: fencing token`, lock.token);
  await lock.release();
  const durable = await db.cache('recovered').set('key', 1);
  numbers.add(`${name}: version`, durable.version);
  const volatile = await db.cache('recovered', { volatile: true }).set('key', 1);
  numbers.add(`${name}: volatile version`, volatile.version);
  const published = await db.notify('recovered', 1);
  for await (const { id } of db.listen('recovered', { after: `index:${published.index - 1}` })) {
    numbers.add(`${name}: event id`, Number(id));
    break;
  }
  const { index } = await db.execute(INSERT);
  numbers.add('log index', index);
  return index;
}

async function checkRefused(db: Client, index: number): Promise<void> {
  const guarded = await codeOf(
    db.txn([{ sql: INSERT }], { guard: { index, tables: ['recovered'] } }),
  );
  demand(guarded === 'CONFLICT', `a guard with the lost index ${index} ends with ${guarded}`);
  await db.execute(INSERT);
  const resumed = await codeOf(db.changes({ after: index }).next());
  demand(resumed === 'INDEX_GONE', `a listener after the lost index ${index} ends with ${resumed}`);
}

function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'success',
    ({ code }: QuorliteError) => code,
  );
}
