/** `quorlite cluster`: shows the cluster's status and changes its membership. */

import { setTimeout } from 'node:timers/promises';
import type { Client, MemberOptions } from '../../client/contract.ts';
import { readNodes } from '../../config/key-syntax.ts';
import { checkNodes } from '../../config/validators.ts';
import type { ClusterStatus, MemberStatus } from '../../node/contract.ts';
import { deadlineOf } from '../../util/deadline.ts';
import { QuorliteError } from '../../util/error.ts';
import { type Failure, retry } from '../../util/retry.ts';
import { healthLine } from './backup/report.ts';
import {
  type Command,
  type Definition,
  ExitCode,
  type FlagSpecs,
  type Invocation,
} from './command.ts';
import { CONNECTION_FLAGS, type Target, targetOf, URL_DETAILS, withClient } from './connection.ts';
import { describeEncryption } from './encryption-report.ts';
import type { Output, Tone } from './output.ts';
import { settingsCommand } from './settings.ts';
import { createNodeRequest } from './survey/node-request.ts';
import { printTable, rightAligned } from './table.ts';
import { UsageError } from './usage.ts';

const COLUMNS = [
  ...rightAligned('id'),
  'url',
  'role',
  'votes',
  ...rightAligned('match', 'lag'),
  'reachable',
  'replica',
  ...rightAligned('rtt'),
];

const BUSY_PAUSE_MS = 100;
const LEADER_VIEW_MS = 2000;

const CHANGE_FLAGS: FlagSpecs = {
  'dry-run': {
    type: 'boolean',
    help: 'Check whether the change would be accepted; change nothing',
  },
  force: {
    type: 'boolean',
    help: 'Make the change even if it leaves no reachable majority, which stops all writes',
  },
  ...CONNECTION_FLAGS,
};

const COMMANDS: readonly Command[] = [
  {
    name: 'status',
    summary: 'Show the leader and the state of every member',
    argumentSyntax: '[URL…]',
    flags: CONNECTION_FLAGS,
    details: `${URL_DETAILS}\nExits with code 3 if no leader is known.`,
    examples: ['quorlite cluster status', 'quorlite cluster status http://10.0.0.1:4001 --json'],
    run: status,
  },
  {
    name: 'add',
    summary: 'Add a member; it joins as a learner and becomes a voter once it has caught up',
    argumentSyntax: 'N=URL [URL…]',
    flags: {
      learner: { type: 'boolean', help: 'Keep the new member a learner, which does not vote' },
      ...CHANGE_FLAGS,
    },
    details: `Start the new node first: quorlite serve --id N --nodes …,N=URL --expect-existing. A node with an unused id then joins
automatically, so this command is needed only for an id that was removed, or if the node cannot reach a member.
--dry-run does not contact the new node.

${URL_DETAILS}`,
    examples: ['quorlite cluster add 4=http://10.0.0.4:4001 http://10.0.0.1:4001'],
    run: add,
  },
  memberCommand('remove', 'Remove a member permanently'),
  memberCommand('promote', 'Promote a learner to a voter'),
  memberCommand('demote', 'Demote a voter to a learner until it is promoted again'),
  {
    name: 'transfer',
    summary: 'Transfer leadership to member N, or to the most up-to-date voter',
    argumentSyntax: '[N] [URL…]',
    flags: CONNECTION_FLAGS,
    details: URL_DETAILS,
    examples: ['quorlite cluster transfer', 'quorlite cluster transfer 2 http://10.0.0.1:4001'],
    run: transfer,
  },
  {
    name: 'engine',
    summary: 'Switch the cluster to another SQL engine that all members have',
    argumentSyntax: 'ENGINE [URL…]',
    flags: { 'dry-run': CHANGE_FLAGS['dry-run']!, ...CONNECTION_FLAGS },
    details: `ENGINE is a name from quorlite cluster status, or its start, such as sqlite or sqlite/3.54.1. Restart every member
with that engine in --extra-engines first.

${URL_DETAILS}`,
    examples: [
      'quorlite cluster engine sqlite --dry-run',
      'quorlite cluster engine sqlite/3.54.1 http://10.0.0.1:4001',
    ],
    run: switchEngine,
  },
];

export const clusterCommand: Definition = {
  commands: [
    ...COMMANDS,
    {
      name: 'recover',
      summary: 'Force a new cluster from one data directory after losing quorum; can lose writes',
      load: async () => (await import('./recover.ts')).recoverCommand,
    },
    settingsCommand,
  ],
};

function memberCommand(name: 'remove' | 'promote' | 'demote', summary: string): Command {
  return {
    name,
    summary,
    argumentSyntax: 'N [URL…]',
    flags: CHANGE_FLAGS,
    details: `N is the member's node ID, as shown by quorlite cluster status. The change is refused if a majority of the resulting
voters is not reachable.

${URL_DETAILS}`,
    examples: [
      `quorlite cluster ${name} 3 --dry-run`,
      `quorlite cluster ${name} 3 http://10.0.0.1:4001`,
    ],
    run: async (invocation) => {
      const [word, ...urls] = invocation.positionals;
      const id = memberNumber(word);
      if (id === null)
        throw new UsageError('the node ID is missing or invalid', `quorlite cluster ${name} N`);
      return changeMember(invocation, urls, { id, voter: name === 'promote' }, (client, given) =>
        client.cluster[name](id, given),
      );
    },
  };
}

async function status(invocation: Invocation): Promise<number> {
  const target = targetOf(invocation, invocation.positionals);
  const clusterStatus = await withClient(target, (client) =>
    client.cluster.status(deadlineOf(target)),
  );
  printStatus(await withProgress(clusterStatus, target), invocation.output);
  return clusterStatus.leader === null ? ExitCode.noQuorum : ExitCode.ok;
}

/** Adds the replication progress of the other members, which only the leader knows. */
async function withProgress(own: ClusterStatus, target: Target): Promise<ClusterStatus> {
  if (own.leader === null || own.role === 'leader') return own;
  const timeoutMs = Math.min(target.timeoutMs, LEADER_VIEW_MS);
  const request = await createNodeRequest({ ...target, timeoutMs });
  const ownUrl = own.members.find(({ replica }) => replica === own.replica)?.url;
  for (const url of target.urls.filter((one) => one === ownUrl || !target.urls.includes(ownUrl!))) {
    const view: ClusterStatus | null = await request(url, '/v1/cluster?view=leader')
      .then(JSON.parse)
      .catch(() => null);
    if (view?.role !== 'leader' || view.clusterId !== own.clusterId) continue;
    const members = own.members.map((member) => {
      const seen = view.members.find(({ replica }) => replica === member.replica);
      if (!seen || member.replica === own.replica) return member;
      return { ...member, matchIndex: seen.matchIndex, lagMs: seen.lagMs };
    });
    return { ...own, members };
  }
  return own;
}

/** `wanted` is the member's role after the change, for the report of a dry run. */
async function changeMember(
  invocation: Invocation,
  urls: readonly string[],
  wanted: { readonly id: number; readonly voter: boolean; readonly keepsVote?: boolean },
  change: (client: Client, options: MemberOptions) => Promise<ClusterStatus>,
): Promise<void> {
  const { flags, output } = invocation;
  const target = targetOf(invocation, urls);
  const dryRun = flags.on('dry-run');
  const given = { ...deadlineOf(target), force: flags.on('force'), dryRun };
  const after = await changeCluster(target, (client) => change(client, given));
  if (!dryRun) return printStatus(after, output);
  const ids = new Set(after.members.filter(({ voter }) => voter).map(({ id }) => id));
  if (wanted.voter) ids.add(wanted.id);
  else if (!wanted.keepsVote) ids.delete(wanted.id);
  const voters = [...ids].sort((a, b) => a - b);
  output.result({ dryRun, voters }, () => {
    output.line('dry run: the change would be accepted; nothing was changed');
    const quorum = (voters.length >> 1) + 1;
    output.line(`voters afterwards: ${voters.join(', ')}; a write would need ${quorum} of them`);
  });
}

async function add(invocation: Invocation): Promise<void> {
  const [word, ...urls] = invocation.positionals;
  const member = word === undefined ? undefined : readNodes(word);
  if (checkNodes(member) !== null || Object.keys(member as object).length !== 1) {
    throw new UsageError(
      'the new member is missing or invalid',
      'quorlite cluster add N=URL, such as 4=http://10.0.0.4:4001',
    );
  }
  const [id, url] = Object.entries(member as { [id: string]: string })[0]!;
  const voter = !invocation.flags.on('learner');
  const added = { id: Number(id), url, voter };
  return changeMember(invocation, urls, { ...added, keepsVote: true }, (client, given) =>
    client.cluster.add(added, given),
  );
}

async function transfer(invocation: Invocation): Promise<void> {
  const to = memberNumber(invocation.positionals[0]);
  const urls = to === null ? invocation.positionals : invocation.positionals.slice(1);
  const target = targetOf(invocation, urls);
  const after = await changeCluster(target, (client) =>
    client.cluster.transfer(to ?? undefined, deadlineOf(target)),
  );
  printStatus(after, invocation.output);
}

async function switchEngine(invocation: Invocation): Promise<void> {
  const { flags, output, positionals } = invocation;
  const [engine, ...urls] = positionals;
  if (engine === undefined || engine.includes(':'))
    throw new UsageError('the engine is missing', 'quorlite cluster engine ENGINE');
  const target = targetOf(invocation, urls);
  const dryRun = flags.on('dry-run');
  const after = await changeCluster(target, (client) =>
    client.cluster.switchEngine(engine, { ...deadlineOf(target), dryRun }),
  );
  if (!dryRun) printStatus(after, output);
  else
    output.result({ dryRun }, () =>
      output.line('dry run: the switch would be accepted; nothing was changed'),
    );
}

/** Retries until the timeout while another change is in progress or a member is catching up. */
function changeCluster(
  target: Target,
  change: (client: Client) => Promise<ClusterStatus>,
): Promise<ClusterStatus> {
  const deadline = performance.now() + target.timeoutMs;
  function waitIfBusy({ error }: Failure): Promise<void> {
    const busy = error instanceof QuorliteError && error.code === 'MEMBERSHIP_BUSY';
    if (!busy || performance.now() + BUSY_PAUSE_MS > deadline) throw error;
    return setTimeout(BUSY_PAUSE_MS);
  }
  return withClient(target, (client) => retry(() => change(client), waitIfBusy));
}

function memberNumber(word: string | undefined): number | null {
  return word !== undefined && /^[1-9]\d{0,8}$/.test(word) ? Number(word) : null;
}

function printStatus(clusterStatus: ClusterStatus, output: Output): void {
  output.result(clusterStatus, () => {
    const leader =
      clusterStatus.leader === null ? output.paint('bad', 'none') : `node ${clusterStatus.leader}`;
    output.line(
      `cluster ${clusterStatus.clusterId || '(not bootstrapped)'}  leader ${leader}  term ${clusterStatus.term}  index ${clusterStatus.index}  seen by node ${clusterStatus.node}`,
    );
    if (clusterStatus.waiting !== '') output.line(output.paint('warn', clusterStatus.waiting));
    const features = featureLine(clusterStatus);
    if (features !== '') output.line(features);
    for (const line of engineLines(clusterStatus)) output.line(line);
    if (clusterStatus.backup !== undefined) output.line(healthLine(clusterStatus.backup, output));
    const { encryption, node, role } = clusterStatus;
    const reporter = role === 'observer' ? 'this observer' : `node ${node}`;
    if (encryption !== undefined) output.line(`${reporter} ${describeEncryption(encryption)}`);
    const rows = clusterStatus.members.map((member) => memberRow(member, output));
    printTable(output, COLUMNS, rows);
    for (const { id, note, diskFull, link, leaderPriority } of clusterStatus.members) {
      if (leaderPriority) output.line(`node ${id} has leader priority ${leaderPriority}`);
      for (const advice of link?.advice ?? [])
        output.line(output.paint('warn', `link to node ${id}: ${advice}`));
      if (diskFull) output.line(output.paint('bad', `node ${id} has a full disk`));
      if (note !== undefined) output.line(output.paint('warn', `node ${id} ${note}`));
    }
  });
}

function featureLine({ features }: ClusterStatus): string {
  const { level, newest, waiting } = features;
  if (level >= newest) return `feature level ${level}`;
  return `feature level ${level}; ${newest} ${waiting === '' ? 'will be enabled shortly' : waiting}`;
}

/** A cluster with a single engine has no choice to report, unless a reachable member lacks it. */
function engineLines({ engines, members }: ClusterStatus): string[] {
  if (engines === undefined) return [];
  const { current, available, waiting } = engines;
  const isLacking = available.some(({ missingOn }) =>
    members.some(({ id, reachable }) => reachable && missingOn.includes(id)),
  );
  if (available.length < 2 && !isLacking) return [];
  const lines = available.map(({ name, missingOn }) => {
    const missing = missingOn.length === 0 ? '' : `; missing on node ${missingOn.join(', ')}`;
    return `engine ${name} ${name === current ? 'in force' : 'available'}${missing}`;
  });
  return waiting === '' ? lines : [...lines, waiting];
}

function memberRow(member: MemberStatus, output: Output): string[] {
  const tone: Tone = member.role === 'leader' ? 'good' : 'dim';
  return [
    String(member.id),
    member.url,
    output.paint(tone, member.role),
    member.voter ? 'yes' : 'no',
    member.matchIndex === null ? '-' : String(member.matchIndex),
    member.lagMs === null ? '-' : `${Math.round(member.lagMs)} ms`,
    member.reachable ? 'yes' : member.asleep ? 'hibernating' : output.paint('bad', 'no'),
    member.replica,
    member.link === undefined ? '-' : `${member.link.rttMs} ms`,
  ];
}
