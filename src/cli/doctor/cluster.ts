/** `quorlite doctor URL` checks for the cluster: leader, voters, releases, size and backups. */
import { total } from '../survey/scrape.ts';
import { isView, type Survey, viewsOf } from '../survey/survey.ts';
import { type Finding, finding } from './finding.ts';
import { checkMember } from './member.ts';

/** Share of `maxPageCount` at which the database counts as nearly full. */
const FULL_SHARE = 0.8;

export function checkCluster(cluster: Survey): Finding[] {
  const { best, members, foreignNodes: strangers } = cluster;
  if (members.length === 0) {
    const fix = 'start every node listed in nodes, with the same secretRaft: quorlite serve';
    return [
      finding(
        'leader',
        'fail',
        `${best.url} has not joined a cluster yet: ${best.status.waiting}`,
        fix,
      ),
    ];
  }
  return [
    ...[checkLeader, checkVoters, checkReleases, checkSize, checkBackups].map((check) =>
      check(cluster),
    ),
    ...members.flatMap((member) => checkMember(member, cluster)),
    ...strangers.map(({ url, status }) =>
      finding(
        'cluster',
        'fail',
        `${url} belongs to another cluster, ${status.clusterId}`,
        `compare nodes and dataDir on both nodes: quorlite config show`,
      ),
    ),
  ];
}

function checkLeader({ best, members }: Survey): Finding {
  const { leader, term, clusterId } = best.status;
  const voters = members.filter(({ member }) => member.voter);
  const unreachable = voters.filter(({ member, view }) => !member.reachable && !isView(view));
  if (2 * unreachable.length >= voters.length) {
    const ids = unreachable.map(({ member }) => member.id).join(' and ');
    const detail = `no majority: ${unreachable.length} of ${voters.length} voters are unreachable, so writes are unavailable`;
    const fix = `start node ${ids}. Only if their data is permanently lost, stop all nodes and run on node ${best.status.node}: quorlite cluster recover --help`;
    return finding('leader', 'fail', detail, fix);
  }
  if (leader !== null)
    return finding('leader', 'ok', `node ${leader} leads cluster ${clusterId} in term ${term}`);
  const fix =
    'if this persists, the voters cannot reach each other; run on each: quorlite doctor --config FILE';
  return finding('leader', 'fail', 'a majority is running but has not elected a leader', fix);
}

function checkVoters({ best }: Survey): Finding {
  const { members } = best.status;
  const voters = members.filter(({ voter }) => voter);
  const present = voters.filter(({ reachable }) => reachable).length;
  const spare = present - Math.floor(voters.length / 2) - 1;
  const detail = `${present} of ${voters.length} connected; failures tolerated: ${Math.max(spare, 0)}`;
  if (present < voters.length) return finding('voters', 'warn', detail);
  if (voters.length > 1 && voters.length % 2 === 1) return finding('voters', 'ok', detail);
  const learner = members.find(({ voter, reachable }) => !voter && reachable);
  const next = Math.max(...members.map(({ id }) => id)) + 1;
  const fix = learner
    ? `quorlite cluster promote ${learner.id} ${best.url}`
    : `start another node, then: quorlite cluster add ${next}=URL ${best.url}`;
  return finding('voters', 'warn', `${detail}; 3 or 5 voters are recommended`, fix);
}

function checkReleases({ best, members }: Survey): Finding {
  const views = viewsOf(members);
  if (views.some(({ version }) => version !== best.version)) {
    const detail = views
      .map(({ status, version }) => `node ${status.node} runs ${version}`)
      .join(', ');
    const newest = views
      .map(({ version }) => version)
      .sort((a, b) => b.localeCompare(a, 'en', { numeric: true }))[0];
    return finding(
      'releases',
      'warn',
      detail,
      `upgrade and restart the older nodes one at a time: npm install quorlite@${newest}`,
    );
  }
  const { level = 1, newest, waiting } = best.status.features ?? {};
  const detail = `${best.version}, feature level ${level}`;
  if (!waiting) return finding('releases', 'ok', detail);
  return finding(
    'releases',
    'warn',
    `${detail}; ${newest} ${waiting}`,
    'start all members, and remove featureLevel from their configuration',
  );
}

function checkSize({ best }: Survey): Finding {
  const pages = total(best.samples, 'pages') ?? 0;
  const limit = total(best.samples, 'pages_limit');
  if (limit === null) return finding('database', 'ok', `${pages} pages`);
  const detail = `${pages} of ${limit} pages (${Math.floor((100 * pages) / limit)} %)`;
  if (pages < FULL_SHARE * limit) return finding('database', 'ok', detail);
  const fix = `quorlite settings maxPageCount=${2 * Math.max(pages, limit)} ${best.url}`;
  return finding('database', pages < limit ? 'warn' : 'fail', detail, fix);
}

function checkBackups({ best, members }: Survey): Finding {
  const { backup } = best.status;
  if (backup?.problem)
    return finding(
      'backups',
      'fail',
      backup.problem,
      `make ${backup.to} writable, then run: quorlite backup create ${best.url}`,
    );
  const voters = viewsOf(members.filter(({ member }) => member.voter));
  const without = voters.filter(({ status }) => !status.backup).map(({ status }) => status.node);
  if (backup && without.length === 0)
    return finding('backups', 'ok', `to ${backup.to}, up to index ${backup.index}`);
  const detail =
    without.length === voters.length
      ? 'not configured'
      : `backups stop while node ${without.join(' or ')} is the leader`;
  return finding(
    'backups',
    'warn',
    detail,
    `on every voter: quorlite serve --backup ${backup?.to ?? 'DIR_OR_S3_URL'}`,
  );
}
