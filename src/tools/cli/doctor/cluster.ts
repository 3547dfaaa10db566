/** `quorlite doctor URL` checks for the cluster: leader, voters, releases, size and backups. */
import { formatBytes } from '../../../config/units.ts';
import { gapSummary, unconfirmedBackup } from '../backup/report.ts';
import { total } from '../survey/scrape.ts';
import {
  hasLostData,
  isOwnView,
  type Survey,
  type SurveyedMember,
  viewsOf,
} from '../survey/survey.ts';
import { type Finding, finding } from './finding.ts';
import { checkLinks } from './links.ts';
import { checkMember } from './member.ts';

/** Share of `maxPageCount` at which the database counts as nearly full. */
export const FULL_SHARE = 0.8;
/** Free pages are reported when they reach both amounts. */
const FREE_PAGES = { share: 0.25, bytes: 16 * 1024 * 1024 };
export const PAGE_BYTES = 4096;
const WORKER_BACKUPS =
  "in the Worker, set backup: backups({ bucket, to }) from 'quorlite/backup' in the class's configure()";

export function checkCluster(cluster: Survey): Finding[] {
  const { members, foreignNodes: strangers } = cluster;
  if (members.length === 0) return [checkEmpty(cluster)];
  return [
    ...[checkLeader, checkVoters, checkReleases, checkSize, checkBackups].map((check) =>
      check(cluster),
    ),
    ...checkLinks(viewsOf(members.filter(isOwnView)).map(({ status }) => status)),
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

/** No node that responded has data. That is normal before the first start, and a disaster after it. */
function checkEmpty({ best }: Survey): Finding {
  const fix =
    'if another node may have the data, start it and run quorlite doctor with the URLs of all nodes. ' +
    'If all data directories are lost, stop the nodes and restore a backup: quorlite restore --help. ' +
    'For a new cluster, start every node listed in nodes, with the same secretRaft and without expectExisting';
  const detail = `${best.url} has no data and has not joined a cluster yet: ${best.status.waiting}`;
  return finding('leader', 'fail', detail, fix);
}

function checkLeader({ best, members }: Survey): Finding {
  const { leader, term, clusterId, node } = best.status;
  const voters = members.filter(({ member }) => member.voter);
  const emptied = voters.filter(hasLostData);
  const unreachable = voters.filter(
    (one) => !one.member.reachable && !isOwnView(one) && !hasLostData(one),
  );
  const isMinority = (lost: number): boolean => 2 * lost < voters.length;
  if (!isMinority(emptied.length + unreachable.length)) {
    const causes = [
      unreachable.length > 0 && `${unreachable.length} of ${voters.length} voters are unreachable`,
      emptied.length > 0 && `node ${idsOf(emptied)} restarted without the old data and cannot vote`,
    ];
    const detail = `no majority: ${causes.filter(Boolean).join(', and ')}, so writes are unavailable`;
    const restart = isMinority(emptied.length)
      ? `start node ${idsOf(unreachable)}, or restore the network path to it`
      : `if the old data directory of node ${idsOf(emptied)} still exists, such as on a volume that is not mounted, restart the node with it`;
    const fix = `${restart}. Only if that data is permanently lost, stop all nodes and run on node ${node}: quorlite cluster recover --help`;
    return finding('leader', 'fail', detail, fix);
  }
  if (leader !== null)
    return finding('leader', 'ok', `node ${leader} leads cluster ${clusterId} in term ${term}`);
  const fix =
    'an election may be in progress, so run this command again. If there is still no leader, see the findings for each node, and their logs';
  return finding('leader', 'fail', 'a majority is running but has not elected a leader', fix);
}

function idsOf(members: readonly SurveyedMember[]): string {
  return members.map(({ member }) => member.id).join(' and ');
}

function checkVoters({ best }: Survey): Finding {
  const { members } = best.status;
  const voters = members.filter(({ voter }) => voter);
  const present = voters.filter(({ reachable }) => reachable).length;
  const spare = present - Math.floor(voters.length / 2) - 1;
  const detail = `${present} of ${voters.length} connected; failures tolerated: ${Math.max(spare, 0)}`;
  if (present < voters.length) return finding('voters', 'warn', detail);
  if (members.length === 1 && best.inWorker)
    return finding('voters', 'ok', 'one Durable Object, whose storage the platform keeps');
  if (voters.length > 1 && voters.length % 2 === 1) return finding('voters', 'ok', detail);
  const learner = members.find(({ voter, reachable }) => !voter && reachable);
  const next = Math.max(...members.map(({ id }) => id)) + 1;
  const add = best.inWorker
    ? `add node ${next} to QUORLITE_NODES, deploy, and send it a request; it joins automatically`
    : `start another node, which joins automatically: quorlite serve --id ${next} --nodes ${best.status.node}=${members.find(({ id }) => id === best.status.node)?.url || best.url},${next}=URL --expect-existing`;
  const fix = learner ? `quorlite cluster promote ${learner.id} ${best.url}` : add;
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
      `upgrade the older nodes to Quorlite ${newest}, and restart them one at a time`,
    );
  }
  const { level, newest, waiting } = best.status.features;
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
  const pages = total(best.samples, 'pages');
  if (pages === null) return finding('database', 'warn', 'the node does not report its size');
  const limit = total(best.samples, 'pages_limit');
  if (limit === null) return finding('database', 'ok', `${pages} pages`);
  const of = (total(best.samples, 'databases') ?? 1) > 1 ? 'main: ' : '';
  const free = total(best.samples, 'pages_free') ?? 0;
  if (free >= FREE_PAGES.share * pages && free * PAGE_BYTES >= FREE_PAGES.bytes) {
    const [unused, size] = [free, pages].map((count) => formatBytes(count * PAGE_BYTES));
    const fix = `to return them to the disk: quorlite compact ${best.url}`;
    return finding('database', 'warn', `${of}${unused} of ${size} are free pages`, fix);
  }
  const detail = `${of}${pages} of ${limit} pages (${Math.floor((100 * pages) / limit)} %)`;
  if (pages < FULL_SHARE * limit) return finding('database', 'ok', detail);
  const fix = `quorlite settings maxPageCount=${2 * Math.max(pages, limit)} ${best.url}`;
  return finding('database', pages < limit ? 'warn' : 'fail', detail, fix);
}

function checkBackups({ best, members }: Survey): Finding {
  const { backup } = best.status;
  const test = best.inWorker
    ? 'check the bucket and credentials that the Worker passes to backups()'
    : `test the access to ${backup?.to} with quorlite doctor --config FILE on each voter`;
  if (backup?.problem)
    return finding(
      'backups',
      'fail',
      backup.problem,
      `${test}, then run: quorlite backup create ${best.url}`,
    );
  const voters = viewsOf(members.filter(({ member }) => member.voter));
  if (backup ? backup.name === null : voters.length === 0) {
    const detail = backup ? unconfirmedBackup(backup) : 'unknown, because no voter responded';
    const store = backup?.to ?? 'DIR_OR_S3_URL';
    return finding(
      'backups',
      'warn',
      detail,
      `to see what exists: quorlite backup list --from ${store}`,
    );
  }
  const lacking = voters.filter(({ status }) => !status.backup);
  const without = lacking.map(({ status }) => status.node);
  if (backup?.gaps?.length && without.length === 0)
    return finding('backups', 'warn', gapSummary(backup), `quorlite backup status ${best.url}`);
  if (backup && without.length === 0)
    return finding('backups', 'ok', `to ${backup.to}, up to index ${backup.index}`);
  const detail =
    without.length === members.filter(({ member }) => member.voter).length
      ? 'not configured'
      : `backups stop while node ${without.join(' or ')} is the leader`;
  const onServers = `quorlite serve --backup ${backup?.to ?? 'DIR_OR_S3_URL'}`;
  const objects = lacking.filter(({ inWorker }) => inWorker).length;
  if (objects === 0) return finding('backups', 'warn', detail, `on every voter: ${onServers}`);
  const rest = objects < lacking.length ? `; on the other voters: ${onServers}` : '';
  return finding('backups', 'warn', detail, WORKER_BACKUPS + rest);
}
