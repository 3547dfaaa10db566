/** Clock faults: jumps, and changes of drift within the run's bound. */
import type { Fault } from './contract.ts';

/** Maximum jump sizes in milliseconds, all equally likely. */
const JUMPS = [100, 10_000, 5 * 3_600_000];

/** The jump is never undone. */
export const clockJump: Fault = {
  name: 'clock-jump',
  async inject(context) {
    const { random } = context;
    const { name, process } = await context.pickVictim();
    const ms = random.pick([-1, 1]) * random.between(1, random.pick(JUMPS));
    context.log(`the clock of ${name} jumps by ${ms} ms`);
    process.clock.jumpWall(ms);
    return true;
  },
};

const drift: Fault = {
  name: 'clock-drift',
  async inject(context) {
    const { name, process } = await context.pickVictim();
    const ppm = context.random.pick([-1, 1]) * context.cluster.swarm.driftPpm;
    context.log(`the clock of ${name} drifts by ${ppm} ppm`);
    process.clock.setDrift(ppm);
    return ppm !== 0;
  },
};

export const CLOCK_FAULTS: readonly Fault[] = [clockJump, drift];
