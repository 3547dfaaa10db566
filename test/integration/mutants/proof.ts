/** The command behind `npm run proof`: hunts the mutants of the table and prints what became of them. */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { Hunter, type Verdict } from './hunter.ts';
import { Journal } from './journal.ts';
import type { Mutant } from './mutant.ts';
import { EXTRA_WORKLOADS } from './narrowing.ts';
import { describeVerdict, summarize } from './report.ts';
import { MUTANTS } from './table.ts';

const USAGE = `npm run proof -- [OPTION]...
  --only TEXT     mutants whose name has this in it, such as "lease"; may be repeated
  --field NAME    the mutants of one file in test/integration/mutants/fields, such as "read-leases"
  --jobs N        how many are hunted at a time; default one for each processor
  --seed N        the first seed that each is run with; default 1
  --wide          with all workloads, faults and options, not only those that concern a mutant
  --journal FILE  records the seed of each kill, and tries it first in the next run`;

interface Asked {
  readonly mutants: readonly Mutant[];
  readonly jobs: number;
  readonly firstSeed: number;
  readonly journal: Journal | null;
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
      field: { type: 'string' },
      journal: { type: 'string' },
      jobs: { type: 'string', default: String(availableParallelism()) },
      seed: { type: 'string', default: '1' },
      wide: { type: 'boolean', default: false },
    },
  });
  const unknown = values.only.find((text) => !MUTANTS.some(({ name }) => name.includes(text)));
  if (unknown !== undefined) throw new Error(`no mutant has "${unknown}" in its name`);
  const inField = MUTANTS.filter((mutant) => !values.field || fieldOf(mutant) === values.field);
  const chosen = inField.filter(({ name }) => values.only.some((text) => name.includes(text)));
  if (chosen.length === 0) throw new Error(`the field "${values.field}" has no such mutant`);
  const journal = values.journal ? new Journal(values.journal, process.env['CAMPAIGN_CODE']) : null;
  const mutants = values.wide ? chosen.map(widened) : chosen;
  return {
    mutants,
    journal,
    jobs: positive('jobs', values.jobs),
    firstSeed: positive('seed', values.seed),
  };
}

function fieldOf({ name }: Mutant): string {
  return name.slice(0, name.indexOf(':')).replaceAll(' ', '-');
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

async function huntAll(
  root: string,
  { mutants, jobs, firstSeed, journal }: Asked,
): Promise<Verdict[]> {
  const left = [...mutants];
  const verdicts: Verdict[] = [];
  async function work(): Promise<void> {
    const hunter = new Hunter(root);
    try {
      while (left.length > 0) {
        const mutant = left.shift()!;
        const hunt = (likelySeed?: number): Promise<Verdict> =>
          hunter.huntFrom(mutant, firstSeed, likelySeed);
        const verdict = await (journal?.verdictOf(mutant, hunt) ?? hunt());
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
