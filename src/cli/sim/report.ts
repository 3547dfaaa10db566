/** Prints simulator runs and campaigns for `quorlite sim`. */
import type { CampaignResult } from '../../simulator/campaign.ts';
import type { Counts, RunKind, RunResult } from '../../simulator/result.ts';
import type { Output } from '../output.ts';
import { pad } from '../table.ts';

const KINDS: { readonly [K in RunKind]: string } = {
  node: 'full nodes',
  core: 'Raft cores',
};
const LINE = 110;

/** Prints a run's options, counters and verdict. */
export function printRun(run: RunResult, repeat: string, output: Output): void {
  output.line(output.paint('strong', `seed ${run.seed}: ${KINDS[run.kind]}`));
  for (const [name, value] of Object.entries(run.options)) {
    output.line(
      `  ${pad(name, 14)} ${Array.isArray(value) ? value.join(', ') : JSON.stringify(value)}`,
    );
  }
  output.line();
  printCounts(run.counts, output);
  output.line();
  output.line(`trace hash ${run.traceHash}`);
  if (run.failure === null) output.line(output.paint('good', 'passed'));
  else printFailure(run, repeat, output);
}

export function printFailure({ seed, failure }: RunResult, repeat: string, output: Output): void {
  output.line(
    `${output.paint('bad', `seed ${seed} failed (${failure?.kind})`)} ${failure?.message}`,
  );
  output.line(`reproduce with: ${repeat}`);
}

/** Prints the totals of all runs and the verdict. */
export function printCampaign(result: CampaignResult, seconds: number, output: Output): void {
  const { from, seeds, tallies, failures } = result;
  for (const kind of ['node', 'core'] as const) {
    if (tallies[kind].runs === 0) continue;
    output.line(output.paint('strong', `${tallies[kind].runs} runs of ${KINDS[kind]}`));
    printCounts(tallies[kind].counts, output);
  }
  const verdict =
    failures.length === 0
      ? output.paint('good', 'all passed')
      : output.paint('bad', `failed: ${failures.map(({ seed }) => seed).join(', ')}`);
  output.line(`seeds ${from} to ${from + seeds - 1} in ${seconds} s, ${verdict}`);
}

/** Groups the counters by the first word of their names. */
function printCounts(counts: Counts, output: Output): void {
  const groups = new Map<string, string[]>();
  for (const name of Object.keys(counts).sort()) {
    const [, group = 'cluster', what] = /^(?:(\S+) )?(.*)$/.exec(name)!;
    groups.set(group, [...(groups.get(group) ?? []), `${what} ${counts[name]}`]);
  }
  for (const [group, figures] of groups) {
    let line = `  ${pad(group, 14)}`;
    for (const [at, figure] of figures.entries()) {
      if (at > 0 && line.length + figure.length > LINE) {
        output.line(line);
        line = `  ${pad('', 14)}`;
      }
      line += ` ${figure}${at < figures.length - 1 ? ',' : ''}`;
    }
    output.line(line);
  }
}
