/** The table of campaigns, after a list of the jobs that failed or skipped tests. */
const STATES = ['passed', 'failed', 'skipped', 'stale', 'not run'];

export function report(jobs, results) {
  const entries = jobs.map((job) => ({ ...results.read(job), job, state: results.stateOf(job) }));
  const lines = [];
  for (const { job, state, outcome, skipped } of entries) {
    if (outcome !== 'failed' && outcome !== 'skipped') continue;
    const note = state === 'stale' ? ' (stale)' : '';
    lines.push(`${outcome}${note} ${job.name}: ${results.logOf(job)}`);
    lines.push(...skipped.map((name) => `  ${name}`));
  }
  lines.push('', row('campaign', [...STATES, 'minutes'], 'recorded with'));
  for (const campaign of new Set(jobs.map((job) => job.campaign))) {
    const own = entries.filter(({ job }) => job.campaign === campaign);
    const counts = STATES.map((state) => own.filter((entry) => entry.state === state).length);
    const minutes = own.reduce((sum, { seconds = 0 }) => sum + seconds / 60, 0);
    const labels = new Set(own.flatMap(({ label }) => label ?? []));
    lines.push(row(campaign, [...counts, minutes.toFixed(1)], [...labels].join(', ')));
  }
  const passed = entries.filter(({ state }) => state === 'passed');
  lines.push('', `${passed.length} of ${jobs.length} jobs have passed on this code.`);
  return lines.join('\n');
}

function row(name, cells, note) {
  const columns = cells.map((cell) => String(cell).padStart(9));
  return `${name.padEnd(17)}${columns.join('')}  ${note}`.trimEnd();
}
