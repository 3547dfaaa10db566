/** Faults of the network: messages that are lost, repeated and overtaken, cuts of several shapes, clogs and resets. */
import type { Machine } from '../cluster/machine.ts';
import type { Fault, Scene } from './contract.ts';

type Way = readonly [from: string, to: string];

/** Frames between nodes promise nothing. Clients have a stream, which TCP keeps in order. */
const lossy: Fault = {
  name: 'lossy',
  async strike(scene) {
    const { network, random, cluster } = scene;
    const rate = (most: number): number => (random.chance(0.7) ? random.between(1, most) / 100 : 0);
    const rates = { loss: rate(30), duplicate: rate(40), reorder: rate(40) };
    const ways = between(cluster.machines, cluster.machines);
    scene.say(`lossy ${JSON.stringify(rates)}`);
    for (const way of ways) network.setPath(...way, { lossy: true, ...rates });
    await scene.linger();
    await scene.linger();
    for (const way of ways) network.setPath(...way, { lossy: false });
    return true;
  },
};

/** Its clients still reach a node that is cut off, in half of the cases. */
const isolate: Fault = {
  name: 'isolate',
  async strike(scene) {
    const { cluster, random } = scene;
    const victim = await scene.victim();
    const others = random.chance(0.5) ? cluster.machines : cluster.run.world.processes;
    return cut(scene, bothWays(between([victim], others)));
  },
};

const oneWay: Fault = {
  name: 'one-way',
  async strike(scene) {
    const { cluster, random } = scene;
    const victim = await scene.victim();
    const all = random.pick([cluster.machines, cluster.run.world.processes]);
    const others = random.chance(0.5) ? all : all.filter(() => random.chance(0.5));
    return cut(scene, random.chance(0.5) ? between([victim], others) : between(others, [victim]));
  },
};

const partition: Fault = {
  name: 'partition',
  async strike(scene) {
    const { cluster, random } = scene;
    const victim = await scene.victim();
    const order = [victim, ...random.shuffle(cluster.machines.filter((one) => one !== victim))];
    return cut(scene, bothWays(random.pick(SHAPES)(order, scene)));
  },
};

/** The ways that a partition cuts; the victim is the first of `order`. */
const SHAPES: readonly ((order: readonly Machine[], scene: Scene) => Way[])[] = [
  function halves(order) {
    const half = order.length >> 1;
    return between(order.slice(0, half), order.slice(half));
  },
  function bridge(order) {
    const half = order.length >> 1;
    return between(order.slice(0, half), order.slice(half + 1));
  },
  function chain(order) {
    return order.flatMap((machine, at) => between([machine], order.slice(at + 2)));
  },
  function scattered(order, { random }) {
    return between(order, order).filter(() => random.chance(0.3));
  },
];

/** A leader sleeps, cut off from its peers, until they have another one; then it wakes up among its clients. */
const deposed: Fault = {
  name: 'deposed',
  async strike(scene) {
    const { cluster } = scene;
    const old = cluster.leader;
    if (old === null || old.process.paused) return false;
    return cut(scene, bothWays(between([old], cluster.machines)), async () => {
      scene.say(`pause ${old.name}`);
      old.process.pause();
      if (await scene.awaits(() => cluster.leader !== old)) await scene.linger();
      scene.say(`resume ${old.name}`);
      if (old.process.paused) old.process.resume();
      await scene.linger();
    });
  },
};

/** Ways stop one by one and open in another order: old messages arrive late. */
const clog: Fault = {
  name: 'clog',
  async strike(scene) {
    const { cluster, network, random } = scene;
    const { run, swarm } = cluster;
    const all = bothWays(between([await scene.victim()], run.world.processes));
    const ways = random.shuffle(all).slice(0, random.between(1, 8));
    const pause = (): Promise<void> => run.sleep(random.below(swarm.electionMs / 4));
    scene.say(`clog ${ways.join(' ')}`);
    for (const way of ways) {
      network.clog(...way);
      await pause();
    }
    await scene.linger();
    for (const way of random.shuffle(ways)) {
      network.unclog(...way);
      await pause();
    }
    return ways.length > 0;
  },
};

/** Behind a message that was just sent, so that something is in flight. */
const reset: Fault = {
  name: 'reset',
  async strike(scene) {
    const { cluster, network, random } = scene;
    const victim = await scene.victim();
    for (let times = random.between(1, 6); times > 0; times--) {
      let sends = random.between(1, 20);
      victim.process.onSend = () => sends--;
      await scene.awaits(() => sends <= 0);
      victim.process.onSend = null;
      const ways = between([victim], cluster.run.world.processes).filter(() => random.chance(0.6));
      scene.say(`reset ${ways.join(' ')}`);
      for (const way of ways) network.reset(...way);
    }
    return true;
  },
};

/** A node at the end of a slow and narrow line. */
const slow: Fault = {
  name: 'slow',
  async strike(scene) {
    const { cluster, network, random } = scene;
    const { latencyMs, electionMs } = cluster.swarm;
    const ways = bothWays(between([await scene.victim()], cluster.machines));
    const line = { latencyMs: [1, random.between(1, electionMs)], bytesPerMs: 50 } as const;
    scene.say(`slow ${ways.join(' ')} ${JSON.stringify(line)}`);
    for (const way of ways) network.setPath(...way, line);
    await scene.linger();
    const bytesPerMs = Number.POSITIVE_INFINITY;
    for (const way of ways) network.setPath(...way, { latencyMs, bytesPerMs });
    return ways.length > 0;
  },
};

async function cut(
  scene: Scene,
  ways: readonly Way[],
  meanwhile: () => Promise<void> = () => scene.linger(),
): Promise<boolean> {
  if (ways.length === 0) return false;
  scene.say(`cut ${ways.join(' ')}`);
  for (const way of ways) scene.network.cut(...way);
  await meanwhile();
  scene.say(`heal ${ways.join(' ')}`);
  for (const way of ways) scene.network.heal(...way);
  return true;
}

function between(from: readonly { name: string }[], to: readonly { name: string }[]): Way[] {
  const ways = from.flatMap((one) => to.map((other): Way => [one.name, other.name]));
  return ways.filter(([one, other]) => one !== other);
}

function bothWays(ways: readonly Way[]): Way[] {
  return [...ways, ...ways.map(([from, to]): Way => [to, from])];
}

/** See the file's comment. */
export const NETWORK_FAULTS: readonly Fault[] = [
  lossy,
  isolate,
  oneWay,
  partition,
  deposed,
  clog,
  reset,
  slow,
];
