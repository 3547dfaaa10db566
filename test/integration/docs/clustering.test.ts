/** Runs the commands of the clustering guide against real processes, with free ports in place of 4001 to 4005. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runHere } from '../../support/cli.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';

const FIRST_PORT = 4001;
const blocks = fencedBlocks('docs/guides/clustering.md').map(({ code }) => code);

/** A reader who types the guide's commands, with one terminal for each node. */
class Reader {
  readonly nodes = new Map<number, NodeProcess>();
  readonly #cluster: ProcessCluster;
  #nodesVariable = '';

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
  }

  /** Runs the only block that contains `words`. Does not wait for the nodes that it starts. */
  async type(words: string): Promise<void> {
    const matching = blocks.filter((code) => code.includes(words));
    expect(matching).toHaveLength(1);
    const code = matching[0]!.replace(/http:\/\/127\.0\.0\.1:(\d+)/g, (_, port) => {
      return this.#cluster.urls[Number(port) - FIRST_PORT]!;
    });
    for (const line of code.split('\n')) await this.#run(line);
  }

  async #run(line: string): Promise<void> {
    const [program, ...args] = line.replace('$NODES', this.#nodesVariable).split(' ');
    if (program!.startsWith('NODES=')) this.#nodesVariable = line.slice('NODES='.length);
    else if (program === 'rm') rmSync(join(this.#cluster.directory, args[1]!), { recursive: true });
    else if (args[0] === 'serve') this.#serve(args.slice(1));
    else {
      // A reader sees a new node join before typing the next command.
      if (args[1] !== 'add') await this.ready();
      expect(await runHere([...args, '--timeout', '30000'])).toMatchObject({ code: 0 });
    }
  }

  #serve(flags: readonly string[]): void {
    const id = Number(flags[flags.indexOf('--id') + 1]);
    const dataDir = join(this.#cluster.directory, 'data', `node-${id}`);
    const url = this.#cluster.urls[id - 1]!;
    const node = this.#cluster.guest(id, url, dataDir, [...flags, '--data-dir', dataDir]);
    this.nodes.set(id, node);
    node.launch();
  }

  async ready(): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.says(/^ready /m)));
  }

  async stop(id: number, signal?: NodeJS.Signals): Promise<NodeProcess> {
    const node = this.nodes.get(id)!;
    this.nodes.delete(id);
    await node.stop(signal);
    return node;
  }

  async expectVoters(ids: readonly number[]): Promise<void> {
    await this.ready();
    await eventually(async () => {
      const members = (await this.nodes.get(1)!.status())?.members ?? [];
      const voters = members.filter(({ voter, reachable }) => voter && reachable);
      return members.length === ids.length && voters.map(({ id }) => id).join() === ids.join();
    });
  }
}

async function newReader(): Promise<Reader> {
  const cluster = await ProcessCluster.create(5);
  onTestFinished(() => cluster.dispose());
  return new Reader(cluster);
}

test('three nodes bootstrap a cluster', { timeout: 60_000 }, async () => {
  const reader = await newReader();
  await reader.type('--id 1 --nodes $NODES');
  await reader.expectVoters([1, 2, 3]);
});

test('a cluster grows to five, shrinks, and replaces a node', { timeout: 180_000 }, async () => {
  const reader = await newReader();
  await reader.type('--id 1 --nodes 1=');
  await reader.expectVoters([1]);
  const db = patientClient([reader.nodes.get(1)!.url]);
  onTestFinished(() => db.close());
  await db.batch("CREATE TABLE notes (text); INSERT INTO notes VALUES ('first')");

  await reader.type('cluster status');
  await reader.expectVoters([1, 2, 3]);
  await reader.type('cluster promote');
  await reader.expectVoters([1, 2, 3, 4, 5]);
  await reader.type('cluster transfer');
  await eventually(async () => (await db.status()).leader === 2);

  await reader.type('--dry-run');
  await reader.expectVoters([1, 2, 3, 4, 5]);

  await reader.type('cluster remove 5');
  for (const id of [4, 5]) (await reader.stop(id)).wipe();
  await reader.expectVoters([1, 2, 3]);
  await reader.type('cluster add');
  await reader.expectVoters([1, 2, 3, 4]);

  await reader.stop(3, 'SIGKILL');
  await reader.type('rm -rf');
  await reader.expectVoters([1, 2, 3, 4]);
  const replaced = patientClient([reader.nodes.get(3)!.url]);
  onTestFinished(() => replaced.close());
  expect(await replaced.queryOne('SELECT text FROM notes')).toEqual({ text: 'first' });

  await reader.type('cluster demote');
  await eventually(async () => (await reader.nodes.get(3)!.status())?.role === 'learner');
});
