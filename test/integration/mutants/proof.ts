/** The command behind `npm run proof`: hunts the mutants of the table and prints what became of them. */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { Hunter, type Verdict } from './hunter.ts';
import type { Mutant } from './mutant.ts';
import { EXTRA_WORKLOADS } from './narrowing.ts';
import { describeVerdict, summarize } from './report.ts';
import { MUTANTS } from './table.ts';

const USAGE = `npm run proof -- [--only TEXT]... [--jobs N] [--seed N] [--wide]
  --only TEXT  mutants whose name has this in it, such as "lease" or "core:"
  --jobs N     how many are hunted at a time; default one for each processor
  --seed N     the first seed that each is run with; default 1
  --wide       with all workloads, faults and options, not only those that concern a mutant`;

interface Asked {
  readonly mutants: readonly Mutant[];
  readonly jobs: number;
  readonly firstSeed: number;
}

/** Returns the exit code: 0 when all mutants died and no run failed without one, 2 for a mistake in `args`. */
export async function prove(root: string, args: string[]): Promise<number> {
  let asked: Asked;
  try {
    asked = readArguments(args);
  } catch (error) {
    console.error(`${(error as Error).message}\n${USAGE}`);
    return 2;
  }
  console.log('seeds  mutant, and what killed it');
  const verdicts = await huntAll(root, asked);
  console.log(`\n${summarize(verdicts)}`);
  return verdicts.every(({ death, unsound }) => death !== null && unsound.length === 0) ? 0 : 1;
}

function readArguments(args: string[]): Asked {
  const { values } = parseArgs({
    args,
    options: {
      only: { type: 'string', multiple: true, default: [''] },
      jobs: { type: 'string', default: String(availableParallelism()) },
      seed: { type: 'string', default: '1' },
      wide: { type: 'boolean', default: false },
    },
  });
  const unknown = values.only.find((text) => !MUTANTS.some(({ name }) => name.includes(text)));
  if (unknown !== undefined) throw new Error(`no mutant has "${unknown}" in its name`);
  const chosen = MUTANTS.filter(({ name }) => values.only.some((text) => name.includes(text)));
  const mutants = values.wide ? chosen.map(widened) : chosen;
  return { mutants, jobs: positive('jobs', values.jobs), firstSeed: positive('seed', values.seed) };
}

/** A mutant keeps its workloads if the simulator's own list lacks them. */
function widened(mutant: Mutant): Mutant {
  const { kind, workloads = [] } = mutant.runs;
  const isExtra = EXTRA_WORKLOADS.some(({ name }) => workloads.includes(name));
  return { ...mutant, runs: isExtra ? { kind, workloads } : { kind } };
}

function positive(flag: string, text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  throw new Error(`--${flag} takes a whole number above 0, not "${text}"`);
}

async function huntAll(root: string, { mutants, jobs, firstSeed }: Asked): Promise<Verdict[]> {
  const left = [...mutants];
  const verdicts: Verdict[] = [];
  async function work(): Promise<void> {
    const hunter = new Hunter(root);
    try {
      for (let mutant = left.shift(); mutant !== undefined; mutant = left.shift()) {
        const verdict = await hunter.hunt(mutant, firstSeed);
        console.log(describeVerdict(verdict));
        verdicts.push(verdict);
      }
    } finally {
      await hunter.close();
    }
  }
  await Promise.all(Array.from({ length: Math.min(jobs, mutants.length) }, work));
  return verdicts;
}
