/** Tests fair scheduling of many listeners, and how indefinite waits survive partitions. */
import { getEventListeners } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { plainHashing } from '../../../src/client/remote/hashing.ts';
import { setLenientTimeout } from '../../../src/client/remote/lenient-timeout.ts';
import { webClock } from '../../../src/client/remote/web-clock.ts';
import { ListenerThrottle } from '../../../src/node/reads/listener-throttle.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { clientRuntime, drive, keepDriving, ServedCluster } from '../../support/virtual-clients.ts';

function founded(seed: string) {
  const nodes = new ServedCluster(seed);
  const leader = nodes.elect().id;
  nodes.world.run(2000);
  const pass = (ms: number) =>
    drive(nodes.world, new Promise<void>((resolve) => nodes.world.after(ms, resolve)));
  return { nodes, leader, follower: (leader % 3) + 1, pass };
}

test("a timeout does not fire just because the client's own process was blocked", async () => {
  const order: string[] = [];
  await new Promise<void>((resolve) => {
    setLenientTimeout(webClock().timers, 20, resolve);
    setTimeout(() => order.push('answer'), 30);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
  });
  expect(order).toEqual(['answer']);
});

test('a client with a slow authentication proof neither drops its node nor dials others', async () => {
  const token = 'the token of this test';
  const nodes = new ServedCluster('slow proof', { token });
  nodes.elect();
  const findHashing = () =>
    new Promise<typeof plainHashing>((resolve) =>
      nodes.world.after(4000, () => resolve(plainHashing)),
    );
  const runtime = { ...clientRuntime(nodes.world.createProcess('slow')), findHashing };
  await drive(
    nodes.world,
    nodes.connect([1, 2, 3], { token, runtime, followLeader: false }).ready(),
  );
  expect([1, 2, 3].map((id) => nodes.servers.get(id)!.stats().accepted)).toEqual([1, 0, 0]);
});

test('listeners are served in order, a few per event-loop tick, skipping those that left', () => {
  const next: (() => void)[] = [];
  const turns = new ListenerThrottle({ ...webClock().timers, soon: (run) => next.push(run) });
  const served: number[][] = [[]];
  const all = [...Array(20).keys()];
  all.map((n) => turns.take(() => served.at(-1)!.push(n)))[9]!();
  for (const run of next) {
    served.push([]);
    run();
  }
  expect(served.map(({ length }) => length)).toEqual([8, 8, 3, 0]);
  expect(served.flat()).toEqual(all.toSpliced(9, 1));
});

test('a client follows the leader when it does more than listen', async () => {
  const { nodes, leader, follower, pass } = founded('listeners stay');
  const client = nodes.connect([follower]);
  const first = client.listen('t').next();
  await pass(2000);
  expect(nodes.servers.get(leader)!.stats().accepted).toBe(0);
  await drive(nodes.world, Promise.all([client.notify('t', 1), first]));
  await pass(500);
  expect(nodes.servers.get(leader)!.stats().connections).toBe(1);
});

test('many new listeners all receive the write that follows them', async () => {
  const node = await startNode({ storage: 'memory', log: 'error' });
  onTestFinished(() => node.shutdown());
  const { client } = node;
  await client.settings.set({ changeMs: 60_000 });
  await client.execute('CREATE TABLE started (n)');
  const listeners = Array.from({ length: 50 }, () => [client.listen('t'), client.changes()]);
  const firsts = Promise.all(listeners.flat().map((listener) => listener.next()));
  const write = [{ topic: 't', notify: 1 }, { sql: 'INSERT INTO started VALUES (1)' }];
  const [result] = await client.txn(write);
  // Served after the others have started. One that missed the first write then reports the second.
  await client.listen('t', { after: 0 }).next();
  await client.txn(write);
  const indexes = (await firsts).map(({ value }) => value.index);
  expect(new Set(indexes)).toEqual(new Set([result!.index]));
});

test('a subscription without after fails if it cannot start, and one that has a position waits', async () => {
  const { nodes, leader, pass } = founded('late start');
  const writer = nodes.embedded(leader);
  await drive(nodes.world, writer.settings.set({ changeMs: 600_000 }));
  const { index } = await drive(nodes.world, writer.execute('CREATE TABLE t (n)'));
  const client = nodes.connect([leader]);
  const { name } = nodes.world.processes.at(-1)!;
  const subscribe = (after?: number) =>
    [client.listen('t', { after }), client.changes({ after })].map((events) =>
      events.next().then(
        ({ value }) => value.index,
        (error) => error,
      ),
    );
  const write = async () => {
    const steps = [{ topic: 't', notify: 1 }, { sql: 'INSERT INTO t VALUES (1)' }];
    return (await drive(nodes.world, writer.txn(steps)))[0]!.index;
  };
  const started = subscribe();
  await pass(1000);
  nodes.world.network.isolate(name);
  const [positioned, late] = [subscribe(index), subscribe()];
  const duringOutage = await write();
  await pass(15_000);
  nodes.world.network.healAll();
  await pass(15_000);
  await write();
  const failure = { retryable: true, hint: expect.stringContaining('pass after') };
  expect(await drive(nodes.world, Promise.all(late))).toMatchObject([failure, failure]);
  const waited = await drive(nodes.world, Promise.all([...started, ...positioned]));
  expect(waited).toEqual(Array(4).fill(duringOutage));
});

test('a listener leaves a node that is cut off from the others', async () => {
  const { nodes, leader, follower, pass } = founded('listeners leave');
  const first = nodes.connect([follower], { followLeader: false }).listen('t').next();
  await pass(500);
  for (const id of [1, 2, 3])
    if (id !== follower) nodes.world.network.cut(`n${id}`, `n${follower}`);
  await drive(nodes.world, nodes.embedded(leader).notify('t', 7));
  expect((await drive(nodes.world, first)).value.value).toBe(7);
});

test('an isolated lock leader is notified before another leads, and campaigns again after any outage', async () => {
  const { nodes, pass } = founded('lead');
  const story: string[] = [];
  const stand = (name: string, signal?: AbortSignal) =>
    nodes.connect([1, 2, 3]).lead(
      'chief',
      async (lock) => {
        if (story.push(`${name} leads`) > 4) return;
        await new Promise((resolve) => lock.signal.addEventListener('abort', resolve));
        story.push(`${name} ${lock.signal.reason.code}`);
      },
      { signal },
    );
  const a = stand('a');
  const { name } = nodes.world.processes.at(-1)!;
  while (story.length === 0) await pass(100);
  const resign = new AbortController();
  const b = stand('b', resign.signal);
  nodes.world.network.isolate(name);
  await pass(35_000);
  nodes.world.network.healAll();
  resign.abort();
  onTestFinished(keepDriving(nodes.world));
  await Promise.all([a, b]);
  expect(story).toEqual(['a leads', 'a LOCK_LOST', 'b leads', 'b ABORTED', 'a leads']);
});

test('a candidate that fails to reach the cluster leaves no listeners on its signal', async () => {
  const { nodes, pass } = founded('candidate');
  const resign = new AbortController();
  for (const { process } of nodes.members) process.kill();
  const client = nodes.connect([1], { timeoutMs: 100 });
  const led = client.lead('chief', () => {}, { signal: resign.signal }).catch(({ code }) => code);
  await pass(3000);
  expect(getEventListeners(resign.signal, 'abort')).toHaveLength(1);
  resign.abort();
  expect(await drive(nodes.world, led)).toBe('ABORTED');
});

test('a client that closes does not hand its lock to its own waiter', async () => {
  const { nodes, leader, pass } = founded('close');
  const client = nodes.connect([leader]);
  await drive(nodes.world, client.lock('job'));
  const led = client.lead('job', () => 'led').catch(({ code }) => code);
  await pass(500);
  await drive(nodes.world, client.close());
  expect(await drive(nodes.world, led)).toBe('SHUTTING_DOWN');
});
