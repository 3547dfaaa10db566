/** Shared devices in virtual time. Their link calls a member directly, and can hold, lose or slow down its responses. */
import { expect, onTestFinished } from 'vitest';
import type { OfflineNode } from '../../src/features/devices/offline/contract.ts';
import type { SyncLink } from '../../src/features/devices/sharing/device/link.ts';
import { openSharedReplica } from '../../src/features/devices/sharing/device/service.ts';
import type { SharingDefinition } from '../../src/features/devices/sharing/wire/definition.ts';
import type { Callback } from '../../src/node/contract.ts';
import { writeOf } from '../../src/node/writes/encode-command.ts';
import type { ObserverService } from '../../src/observer/contract.ts';
import { openDeviceClients, openVirtualDevice } from '../../src/tools/simulator/cluster/device.ts';
import { openVirtualObserver } from '../../src/tools/simulator/cluster/observer.ts';
import { DATA_FOLDER } from '../../src/tools/simulator/cluster/virtual-node.ts';
import type { VirtualProcess } from '../../src/tools/simulator/virtual/process.ts';
import { QuorliteError } from '../../src/util/error.ts';
import { bindSubject } from '../../src/wire/action-subject.ts';
import { encodeOutcome } from '../../src/wire/result.ts';
import { engineUnderTest } from './engine.ts';
import { LISTS, LISTS_SCHEMA } from './sharing.ts';
import { keepDriving } from './virtual-clients.ts';
import { urlOf } from './virtual-cluster.ts';
import { RestoringCluster } from './virtual-restores.ts';

type Kind = 'pull' | 'upload';

export async function withSharing(
  schema: string = LISTS_SCHEMA,
  definition: SharingDefinition = LISTS,
  seed: number = 1,
) {
  // Virtual time must not run while `share` loads its code.
  await import('../../src/features/devices/sharing/client/share.ts');
  const cluster = new RestoringCluster(seed, { size: 1 });
  onTestFinished(keepDriving(cluster.world));
  const server = cluster.embedded(1);
  await server.batch(schema);
  await server.share(definition);
  async function addDevice(subject: string): Promise<SharedDevice> {
    const device = new SharedDevice(cluster, subject);
    await device.start();
    await device.node.client.ready();
    return device;
  }
  return { cluster, server, addDevice };
}

export class SharedDevice {
  readonly process: VirtualProcess;
  cluster: RestoringCluster;
  /** Read at each start. */
  subject: string;
  urls = [urlOf(1)];
  acceptsPartial = false;
  /** See `SyncLink`. */
  hasOtherUser = false;
  isConnected = true;
  bytesPerMs = Infinity;
  /** The responses of this kind wait. */
  holds: Kind | null = null;
  /** Can replace a response, or lose it by returning null. */
  intercept: (kind: Kind, bytes: Uint8Array) => Uint8Array | null = (_, bytes) => bytes;
  /** The number of requests so far, and whether the latest pull may wait. */
  readonly sent = { pull: 0, upload: 0, waits: false };
  replica!: ObserverService;
  node!: OfflineNode;
  #opened: ((node: Promise<OfflineNode>) => void) | undefined;

  constructor(cluster: RestoringCluster, subject: string) {
    const { world } = cluster;
    this.cluster = cluster;
    this.subject = subject;
    this.process = world.createProcess(`device${world.processes.length}`, (runtime) =>
      this.#opened?.(this.#open(runtime)),
    );
  }

  /** Cuts the power if it runs, and starts again. */
  async start(): Promise<OfflineNode> {
    this.process.crash();
    this.node = await new Promise((resolve) => {
      this.#opened = resolve;
      this.process.restart();
    });
    return this.node;
  }

  async #open(runtime: VirtualProcess): Promise<OfflineNode> {
    const link = this.#link();
    const given = { urls: this.urls, engine: engineUnderTest() };
    this.replica = openVirtualObserver(runtime, given, (options) =>
      openSharedReplica({ ...options, link }),
    );
    return openDeviceClients(
      runtime,
      openVirtualDevice(runtime, this.replica),
      this.acceptsPartial,
    );
  }

  #link(): SyncLink {
    const { subject } = this;
    const user = `user of ${subject}`;
    const member = () => this.cluster.opened(1).service;
    const hasOtherUser = (): boolean => this.hasOtherUser;
    return {
      subject,
      get hasOtherUser() {
        return hasOtherUser();
      },
      status: null,
      pull: (body, waits, done) => {
        this.sent.waits = waits;
        const call = { subject, user, body, waitMs: 25_000 };
        return this.#send('pull', done, (respond) => member().inside!.pulls!.pull(call, respond));
      },
      upload: (body, done) =>
        this.#send('upload', done, (respond) =>
          member().write(
            { ...writeOf(bindSubject(body, subject)), timeoutMs: 30_000 },
            (outcome) =>
              outcome.ok ? respond(null, encodeOutcome(outcome)) : respond(outcome.error, null),
          ),
        ),
      wake() {},
      close() {},
    };
  }

  #send(
    kind: Kind,
    done: Callback<Uint8Array>,
    request: (respond: Callback<Uint8Array>) => () => void,
  ): () => void {
    const { timers } = this.process.platform;
    const lost = new QuorliteError('TIMEOUT', 'no network', { outcome: 'unknown' });
    let response: Uint8Array | QuorliteError | null = this.isConnected ? null : lost;
    let received = 0;
    this.sent[kind]++;
    const cancel = this.isConnected ? request((error, bytes) => (response = error ?? bytes)) : null;
    const poll = (): void => {
      if (!this.isConnected) response = lost;
      if (response instanceof Error) {
        cancel?.();
        done(response, null);
        return;
      }
      if (response !== null && this.holds !== kind) received += this.bytesPerMs;
      if (response === null || received < response.length) timer = timers.after(1, poll);
      else {
        const bytes = this.intercept(kind, response);
        done(bytes ? null : lost, bytes);
      }
    };
    let timer = timers.after(1, poll);
    return () => {
      timers.cancel(timer);
      cancel?.();
    };
  }

  /** Polls in virtual time. */
  async until(condition: () => unknown): Promise<void> {
    for (let waitedMs = 0; !(await condition()); waitedMs += 10) {
      if (waitedMs > 20_000) expect.fail(`${condition}: ${this.node.sync.status().lastError}`);
      await new Promise<void>((resolve) => this.cluster.world.after(10, resolve));
    }
  }

  /** Waits until a query returns these values. */
  shows(sql: string, values: readonly unknown[]): Promise<void> {
    return this.until(async () => `${await this.node.client.queryColumn(sql)}` === `${values}`);
  }

  async disconnect(): Promise<void> {
    this.isConnected = false;
    await this.until(() => !this.node.sync.status().online);
  }

  /** Connects, and waits until nothing is pending. */
  async drain(): Promise<void> {
    this.isConnected = true;
    await this.until(() => this.node.sync.status().online && this.node.sync.status().pending === 0);
  }

  checkpoint(): Promise<unknown> {
    return new Promise((resolve) => this.replica.checkpoint(resolve));
  }

  /** Whether any of its files contains `text`. */
  stores(text: string): boolean {
    const folder = this.process.folder(DATA_FOLDER);
    return folder.list().some((name) => {
      const file = folder.open(name, { create: false });
      const bytes = Buffer.alloc(file.size());
      for (let at = 0; at < bytes.length;) at += file.read(bytes.subarray(at), at);
      file.close();
      return bytes.includes(text);
    });
  }
}
