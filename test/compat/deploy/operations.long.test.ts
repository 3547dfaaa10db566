/**
 * Runs the operations of docs/guides/containers.md under load, with the configuration from the
 * files in `deploy`.
 */
import { execSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { deriveAuthority } from '../../../src/runtime/tls/authority.ts';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../../src/wire/feature-level.ts';
import { ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { eventually } from '../../support/process-cluster.ts';
import { clientOf } from '../../support/proxies.ts';
import { buildWholeRelease, NEWEST_RELEASE } from '../../support/released.ts';
import { ROOT } from '../../support/source.ts';
import { prepareLoad, startLoad } from '../../support/upgrade-load.ts';
import { CAN_CONTAIN, Container } from './container.ts';
import { buildImage, type Environment, type Image } from './image.ts';
import {
  compose,
  composeService,
  fly,
  kubernetes,
  type Platform,
  SECRETS,
  systemd,
  unitSetting,
} from './platforms.ts';

const IDS = [1, 2, 3, 4, 5];
const FOUNDERS = [1, 2, 3];
let folder = '';
let image: Image;
let fingerprint = '';

/** Five containers for nodes on a platform, with the Compose file's proxy in front of them. */
class Site {
  readonly db: Client;
  readonly #platform: Platform;
  readonly #names: readonly string[];
  readonly #containers: readonly Container[];

  constructor(platform: Platform) {
    const own = mkdtempSync(join(folder, 'site-'));
    this.#platform = platform;
    this.#names = [...IDS.map((id) => platform(id, image).name), 'proxy'];
    this.#containers = this.#names.map((_, i) => new Container(own, this.#names, i + 1));
    const proxy = composeService('proxy', image, { FINGERPRINT: fingerprint });
    const urls = proxy.env['QUORLITE_URL']!.replace(/https:\/\/node(\d):4001/g, (_, id) =>
      this.url(id),
    );
    const front = this.#containers.at(-1)!;
    front.start(image, { ...proxy, env: { ...proxy.env, QUORLITE_URL: urls } });
    this.db = clientOf(`http://${front.address}:4000`, { token: SECRETS.QUORLITE_SECRET_API });
  }

  url(id: number): string {
    return `https://${this.#names[id - 1]}:4001`;
  }

  node(id: number): Container {
    return this.#containers[id - 1]!;
  }

  launch(id: number, from: Image = image, env: Environment = {}): void {
    const workload = this.#platform(id, from);
    this.node(id).start(from, { ...workload, env: { ...workload.env, ...env } });
  }

  async start(ids: readonly number[], from?: Image, env?: Environment): Promise<void> {
    for (const id of ids) this.launch(id, from, env);
    for (const id of ids) await this.node(id).healthy();
  }

  /** `quorlite cluster …` at the first node. */
  cluster(...words: string[]): Promise<string> {
    const { flags = [] } = this.#platform(1, image);
    return this.node(1).exec([
      'quorlite',
      'cluster',
      ...words,
      this.url(1),
      '--timeout',
      '60000',
      ...flags,
    ]);
  }

  /** Waits until the members are exactly `ids`, and each is a reachable voter. */
  async hasVoters(ids: readonly number[]): Promise<void> {
    await eventually(async () => {
      const { members } = await this.db.cluster.status();
      const found = members.map(({ id, voter, reachable }) => voter && reachable && id);
      return found.sort().join() === ids.join();
    });
  }

  /** Runs `work` with a concurrent writer, whose writes must not fail, be lost or be duplicated. */
  async underLoad(work: () => Promise<void>): Promise<void> {
    await prepareLoad(this.db);
    const load = startLoad({ app: this.db }, 25);
    await work();
    await load.stop();
    const { written, error } = load.writers[0]!;
    expect(error).toBeNull();
    const sql = 'SELECT count(*) AS rows, max(number) AS last FROM written';
    expect(await this.db.queryOne(sql)).toEqual({ rows: written, last: written });
  }
}

async function upgrade(site: Site): Promise<void> {
  for (const id of [3, 2, 1]) {
    expect(await site.node(id).stop()).toBe(0);
    await site.start([id]);
  }
  await eventually(
    async () => (await site.db.cluster.status()).features?.level === FEATURE_LEVELS[1],
  );
}

async function restartFirst(site: Site): Promise<void> {
  expect(await site.node(1).stop()).toBe(0);
  await site.start([1]);
}

async function scaleUp(site: Site): Promise<void> {
  await site.start([4, 5]);
  await site.hasVoters(IDS);
}

async function scaleDown(site: Site): Promise<void> {
  for (const id of [5, 4]) await site.cluster('remove', String(id));
  for (const id of [5, 4]) {
    expect(await site.node(id).stop()).toBe(0);
    site.node(id).deleteVolume();
  }
  await site.hasVoters(FOUNDERS);
}

/** The first node bootstrapped the cluster, and must not do so again. */
async function replaceLostNode(site: Site): Promise<void> {
  await site.node(1).stop('SIGKILL');
  site.node(1).deleteVolume();
  await site.start([1]);
  await site.hasVoters(FOUNDERS);
}

async function takeBackIn(site: Site): Promise<void> {
  site.launch(4);
  await eventually(() => site.node(4).output.includes('to add it again'));
  expect(await site.node(4).isReady()).toBe(false);
  await site.cluster('add', `4=${site.url(4)}`);
  await site.hasVoters([...FOUNDERS, 4]);
}

describe.skipIf(!CAN_CONTAIN)('in the image', () => {
  beforeAll(async () => {
    ensureBuilt();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-deploy-'));
    image = buildImage(ROOT, join(folder, 'image'));
    ({ fingerprint } = await deriveAuthority(SECRETS.QUORLITE_SECRET_RAFT));
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  const all = [upgrade, scaleUp, scaleDown, replaceLostNode];
  const repeated = ciOrCampaign([restartFirst], all);

  test.each([
    { name: 'kubernetes', platform: kubernetes, steps: all },
    { name: 'compose', platform: compose, steps: repeated },
    { name: 'systemd', platform: systemd, steps: repeated },
    ...ciOrCampaign([], [{ name: 'fly', platform: fly, steps: [upgrade, replaceLostNode] }]),
  ])(
    '$name: no write fails during the operations',
    async ({ platform, steps }) => {
      const site = new Site(platform);
      await site.start(FOUNDERS, image, { QUORLITE_FEATURE_LEVEL: String(LEVEL_FLOOR) });
      await site.underLoad(async () => {
        for (const step of steps) await step(site);
      });
      if (platform === kubernetes) await takeBackIn(site);
      if (platform !== systemd) return;
      execSync(unitSetting('ExecReload'), { env: { MAINPID: String(site.node(1).pid) } });
      await eventually(() => site.node(1).output.includes('reload'));
    },
    240_000,
  );

  if (ciOrCampaign(false, true))
    test('the StatefulSet upgrades from the newest release', async () => {
      const checkout = join(folder, 'checkout');
      buildWholeRelease(NEWEST_RELEASE, checkout);
      const site = new Site(kubernetes);
      await site.start(FOUNDERS, buildImage(checkout, join(folder, 'released')));
      await site.underLoad(() => upgrade(site));
    }, 600_000);

  test('a single node runs without root, can write only to its volume, and locks it', async () => {
    const node = new Container(folder, ['alone'], 1);
    const probes = [{ scheme: 'HTTP', port: 4001, path: '/readyz' }];
    const workload = { ...compose(1, image), env: { ...image.env, ...SECRETS }, probes };
    node.start(image, workload);
    await node.healthy();
    const url = `http://${node.address}:4001`;
    expect(await (await fetch(url)).text()).toContain('console/');
    const headers = { authorization: `Bearer ${SECRETS.QUORLITE_SECRET_API}` };
    await node.exec(['quorlite', 'sql', url, '-c', 'CREATE TABLE t AS SELECT 42 AS v']);
    const body = await (await fetch(`${url}/v1/export`, { headers })).arrayBuffer();
    const imported = await fetch(`${url}/v1/import?existing=replace`, {
      method: 'POST',
      headers,
      body,
    });
    expect(imported.status, await imported.text()).toBe(200);
    expect(await node.exec(['quorlite', 'tls', 'fingerprint', '--tls', 'auto'])).toBe(
      `${fingerprint}\n`,
    );
    const look = "fs.writeFile('/opt/x', '', ({ code }) => console.log(process.getuid(), code))";
    expect(await node.exec(['node', '-e', look])).toBe('65532 EROFS\n');
    await expect(node.exec(workload.command, ['--net'])).rejects.toThrow(/in use/);
    await node.stop('SIGKILL');
    node.start(image, workload);
    await node.healthy();
    expect(await node.exec(['quorlite', 'sql', url, '-c', 'SELECT v FROM t'])).toContain('42');
  }, 120_000);
});
