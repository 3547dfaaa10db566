/** Runs the operations of docs/guides/embedded-cluster.md under load, with the files in `deploy/embedded`. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { eventually } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';
import { CAN_CONTAIN, Container } from './container.ts';
import { buildApplicationImage, deployFile, type Image } from './image.ts';
import { EMBEDDED_FLY, EMBEDDED_MANIFEST, machineIn, podOf, type Workload } from './platforms.ts';

/** The workload of instance `id`, during or after the guide's first start. */
type Recipe = (id: number, isFirstStart: boolean) => Workload;

const IDS = [1, 2, 3];
/** The drain is this many times shorter than the recipe's, because the load balancer here probes continuously. */
const SPEEDUP = 10;
const GUIDE = deployFile('../docs/guides/embedded-cluster.md');
let folder = '';
let image: Image;

const kubernetes: Recipe = (id, isFirstStart) => {
  const [, name, key, value] = /create configmap (\S+) --from-literal=(\w+)=(\w+)/.exec(GUIDE)!;
  return podOf(EMBEDDED_MANIFEST, id, image, isFirstStart ? { [name!]: { [key!]: value! } } : {});
};

const fly: Recipe = (id, isFirstStart) => {
  const [, key, value] = /secrets set --stage (\w+)=(\w+)/.exec(GUIDE)!;
  const region = EMBEDDED_FLY.env['INSTANCES']!.split(',')[id - 1]!;
  return machineIn(region, image, isFirstStart ? { [key!]: value! } : {});
};

/** Three instances of the application. */
class Site {
  readonly instances: readonly Container[];
  readonly drainMs: number;
  readonly #recipe: Recipe;

  constructor(recipe: Recipe) {
    const own = mkdtempSync(join(folder, 'site-'));
    const names = IDS.map((id) => recipe(id, false).name);
    this.#recipe = recipe;
    this.drainMs = Number(recipe(1, false).env['DRAIN_MS']) / SPEEDUP;
    this.instances = IDS.map((id) => new Container(own, names, id));
  }

  instance(id: number): Container {
    return this.instances[id - 1]!;
  }

  launch(id: number, isFirstStart = false): void {
    const { env, ...workload } = this.#recipe(id, isFirstStart);
    const DRAIN_MS = String(this.drainMs);
    this.instance(id).start(image, { ...workload, env: { ...env, DRAIN_MS } });
  }

  async start(ids: readonly number[], isFirstStart = false): Promise<void> {
    for (const id of ids) this.launch(id, isFirstStart);
    for (const id of ids) await this.instance(id).healthy();
  }

  async loseDisk(id: number): Promise<void> {
    await this.instance(id).stop('SIGKILL');
    this.instance(id).deleteVolume();
  }
}

/** A client for each instance, which sends requests on keep-alive connections while the readiness probe passes, and never retries. */
class Load {
  readonly failures: unknown[] = [];
  written = 0;
  readonly #drainMs: number;
  readonly #clients = new Map<Container, () => Promise<void>>();

  constructor(drainMs: number) {
    this.#drainMs = drainMs;
    onTestFinished(() => this.stop());
  }

  add(instance: Container): void {
    let isStopped = false;
    const loop = async (): Promise<void> => {
      for (; !isStopped; await sleep(50)) {
        await this.#ifReady(instance, () => this.#write(instance));
        await this.#ifReady(instance, () => this.#read(instance));
      }
    };
    const done = loop();
    this.#clients.set(instance, () => {
      isStopped = true;
      return done;
    });
  }

  remove(instance: Container): Promise<void> {
    return this.#clients.get(instance)!();
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((stop) => stop()));
  }

  async #ifReady(instance: Container, send: () => Promise<void>): Promise<void> {
    const probedAt = performance.now();
    if (!(await instance.isReady())) return;
    await send().catch((error) => {
      // A busy machine can delay the connection beyond the shortened drain. An error status always counts.
      const isTooLate = error instanceof TypeError && performance.now() - probedAt >= this.#drainMs;
      if (!isTooLate) this.failures.push(error);
    });
  }

  async #write(instance: Container): Promise<void> {
    const response = await fetch(urlOf(instance, '/notes'), { method: 'POST', body: 'Buy milk' });
    expect(response.status, await response.text()).toBe(201);
    this.written++;
  }

  async #read(instance: Container): Promise<void> {
    const { written } = this;
    expect(await countAt(instance)).toBeGreaterThanOrEqual(written);
  }
}

function urlOf({ address }: Container, path: string): string {
  return `http://${address}:${image.env['PORT']}${path}`;
}

async function countAt(instance: Container): Promise<number> {
  const response = await fetch(urlOf(instance, '/notes/count'));
  expect(response.status).toBe(200);
  return Number(await response.text());
}

/** Stops the instance during a write whose body arrives only after the port has closed. */
async function stopDuringWrite(instance: Container): Promise<void> {
  const headers = { expect: '100-continue' };
  const write = request(urlOf(instance, '/notes'), { method: 'POST', headers });
  const responded = once(write, 'response');
  await once(write, 'continue');
  const exited = instance.stop();
  await eventually(() =>
    fetch(urlOf(instance, '/readyz')).then(
      () => false,
      () => true,
    ),
  );
  write.end('Buy bread');
  const [response] = await responded;
  expect(response.resume()).toMatchObject({ statusCode: 201, headers: { connection: 'close' } });
  expect(await exited).toBe(0);
}

describe.skipIf(!CAN_CONTAIN)('three instances of an application', () => {
  beforeAll(() => {
    ensureBuilt();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-embedded-'));
    image = buildApplicationImage(ROOT, join(folder, 'image'));
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  test.each([
    { name: 'kubernetes', recipe: kubernetes },
    { name: 'fly', recipe: fly },
  ])(
    '$name: no request fails during a deployment or after a lost disk, and empty disks never serve',
    async ({ recipe }) => {
      const site = new Site(recipe);
      await site.start(IDS, true);
      const load = new Load(site.drainMs);
      for (const instance of site.instances) load.add(instance);
      await eventually(() => load.written > 0 || load.failures.length > 0);

      // The first instance bootstrapped the cluster. Only its own requests may fail when it dies.
      await load.remove(site.instance(1));
      await site.loseDisk(1);
      await site.start([1]);
      load.add(site.instance(1));
      const [command] = /[\w/]*node_modules\S+ cluster status/.exec(GUIDE)!;
      const status = [
        ...command.split(' '),
        `https://${recipe(1, false).name}:4001`,
        '--json',
        '--timeout',
        '60000',
      ];
      const { members } = JSON.parse(await site.instance(2).exec(status));
      expect(members).toMatchObject(IDS.map(() => ({ voter: true })));
      const before = load.written;

      // Each instance stops as soon as the previous one passes its probes.
      for (const id of IDS) {
        await stopDuringWrite(site.instance(id));
        await site.start([id]);
      }
      await load.stop();
      expect(load.failures).toEqual([]);
      expect(load.written).toBeGreaterThan(before);
      for (const instance of site.instances)
        expect(await countAt(instance)).toBe(load.written + IDS.length);

      if (recipe === fly && ciOrCampaign(true, false)) return;
      for (const id of IDS) await site.loseDisk(id);
      for (const id of IDS) site.launch(id);
      const first = site.instance(1);
      await eventually(() => first.output.includes('none has data') || first.isReady());
      expect(await first.isReady()).toBe(false);
    },
    300_000,
  );
});
