/**
 * Process faults: shutdown, kill, pause and power loss, between events or at any I/O within one.
 */
import type { FileOperation } from '../../storage/faulty-folder.ts';
import type { Machine } from '../cluster/machine.ts';
import { Standstill } from '../result.ts';
import type { Fault, Scene } from './contract.ts';
import { withPlan } from './disks.ts';

/** The bound for a shutdown under any faults: twice `shutdownMs`, plus pauses. */
const SHUTDOWN_MS = 60_000;

const kill: Fault = {
  name: 'kill',
  restarts: true,
  async strike(scene) {
    const victim = await scene.victim();
    scene.say(`kill ${victim.name}`);
    victim.process.kill();
    return comeBack(scene, [victim]);
  },
};

const shutdown: Fault = {
  name: 'shutdown',
  restarts: true,
  async strike(scene) {
    const victim = await scene.victim();
    await shutDown(scene, victim);
    return comeBack(scene, [victim]);
  },
};

/** Shuts a node down gracefully. */
export async function shutDown(scene: Scene, machine: Machine): Promise<void> {
  scene.say(`shut ${machine.name} down`);
  if (await machine.shutDown(SHUTDOWN_MS)) return;
  throw new Standstill(`node ${machine.id} does not shut down${scene.cluster.describe()}`);
}

const pause: Fault = {
  name: 'pause',
  async strike(scene) {
    const { process } = await scene.victim();
    if (!process.alive) return false;
    scene.say(`pause ${process.name}`);
    process.pause();
    await scene.linger();
    scene.say(`resume ${process.name}`);
    if (process.paused) process.resume();
    return true;
  },
};

const powerCut: Fault = {
  name: 'power-cut',
  restarts: true,
  async strike(scene) {
    const victim = await scene.victim();
    return withoutPower(scene, async () => {
      cutPower(scene, victim);
      return comeBack(scene, [victim]);
    });
  },
};

/** Cuts the power of all machines, at an I/O operation of one. */
export const blackout: Fault = {
  name: 'blackout',
  restarts: true,
  async strike(scene) {
    const struck = await atEffect(scene, await scene.victim(), () => cutAll(scene));
    return struck && comeBack(scene, scene.cluster.machines);
  },
};

/**
 * With relaxed syncs, a power loss on all machines may lose writes, so only the processes are
 * killed.
 */
export function cutAll(scene: Scene): void {
  for (const machine of scene.cluster.machines) {
    if (scene.cluster.swarm.sync.mode === 'durable') cutPower(scene, machine);
    else machine.process.kill();
  }
}

/** Crashes a node at an I/O operation, then up to three more times during recovery. */
const crash: Fault = {
  name: 'crash',
  restarts: true,
  async strike(scene) {
    const { random } = scene;
    const victim = await scene.victim();
    const crashes = async (die: () => void): Promise<boolean> => {
      if (!(await atEffect(scene, victim, die))) return false;
      await scene.linger();
      for (let again = random.below(4); again > 0; again--) {
        victim.start();
        await atDiskOperation(scene, victim, die, () => true, random.between(1, 40));
      }
      victim.start();
      return true;
    };
    if (random.chance(0.7))
      return withoutPower(scene, () => crashes(() => cutPower(scene, victim)));
    return crashes(() => {
      scene.say(`kill ${victim.name}`);
      victim.process.kill();
    });
  },
};

/** Keeps a node down until it needs a snapshot, then crashes it during the installation. */
const crashInSnapshot: Fault = {
  name: 'crash-in-snapshot',
  restarts: true,
  async strike(scene) {
    const { cluster, random } = scene;
    const victim = random.pick(cluster.members);
    const last = victim.node?.inside.replica.raft.lastIndex;
    if (last === undefined) return false;
    return withoutPower(scene, async () => {
      scene.say(`kill ${victim.name}`);
      victim.process.kill();
      const first = (): number => cluster.leader?.node?.inside.replica.raft.firstIndex ?? 0;
      const isBehind = await scene.awaits(() => first() > last + 1);
      victim.start();
      if (!isBehind) return false;
      const die = (): void => cutPower(scene, victim);
      const counts = ({ kind }: FileOperation): boolean =>
        victim.node?.inside.replica.installing === true && kind !== 'read' && kind !== 'open';
      const struck = await atDiskOperation(scene, victim, die, counts, random.between(1, 16));
      return struck && comeBack(scene, [victim]);
    });
  },
};

/** With relaxed syncs, a power loss drops acknowledged entries, so it needs the damage budget. */
function withoutPower(scene: Scene, episode: () => Promise<boolean>): Promise<boolean> {
  const { cluster } = scene;
  if (cluster.swarm.sync.mode === 'durable') return episode();
  return scene.spend(async () => cluster.canSpareOne && episode());
}

/** Unsynced writes are all kept, all dropped, or individually kept, dropped or torn. */
function cutPower(scene: Scene, { name, process }: Machine): void {
  const fate = scene.random.pick(['kept', 'dropped', 'dropped', 'torn', 'torn']);
  scene.say(`power cut of ${name}, unsynced writes ${fate}`);
  const survives = fate === 'torn' ? undefined : () => fate === 'kept';
  process.crash({ survives, silent: scene.random.chance(0.7) });
}

/**
 * Filters for the disk operations to crash at. Rare operations have their own filters, so that they
 * are hit too.
 */
const OPERATIONS: readonly ((operation: FileOperation) => boolean)[] = [
  ({ kind }) => kind === 'write' || kind === 'sync',
  ({ kind, file }) => kind !== 'read' && !file.startsWith('log'),
  ({ kind }) => kind !== 'read' && kind !== 'write' && kind !== 'sync',
];

/**
 * Calls `die` after a random send or before a random disk operation. Returns false if that point
 * was not reached.
 */
async function atEffect(scene: Scene, victim: Machine, die: () => void): Promise<boolean> {
  const { random } = scene;
  const { process } = victim;
  let left = random.between(1, random.pick([3, 20]));
  if (random.chance(0.6)) return atDiskOperation(scene, victim, die, random.pick(OPERATIONS), left);
  process.onSend = () => {
    if (--left === 0) die();
  };
  await scene.awaits(() => left <= 0 || !process.alive);
  process.onSend = null;
  return left <= 0;
}

async function atDiskOperation(
  scene: Scene,
  victim: Machine,
  die: () => void,
  counts: (operation: FileOperation) => boolean,
  number: number,
): Promise<boolean> {
  let left = number;
  await withPlan(
    victim,
    (operation) => {
      if (!counts(operation) || --left !== 0) return null;
      scene.say(`${victim.name} dies before ${operation.kind} of ${operation.file}`);
      die();
      return { type: 'crash' };
    },
    () => scene.awaits(() => left <= 0),
  );
  return left <= 0;
}

/** Restarts each machine after its own random delay. */
export async function comeBack(scene: Scene, machines: readonly Machine[]): Promise<boolean> {
  await Promise.all(
    machines.map(async (machine) => {
      await scene.linger();
      machine.start();
    }),
  );
  return true;
}

export const PROCESS_FAULTS: readonly Fault[] = [
  kill,
  shutdown,
  pause,
  powerCut,
  blackout,
  crash,
  crashInSnapshot,
];
