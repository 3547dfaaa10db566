/** Discovers a cluster's members and collects each one's view. Needs no leader. */
import type { ClusterStatus, Health, MemberStatus } from '../../../node/contract.ts';
import {
  currentForm,
  type SlowQuery,
  worstOfNodes,
} from '../../../node/reports/totals/contract.ts';
import { asQuorliteError, QuorliteError } from '../../../util/error.ts';
import type { NodeRequest } from './node-request.ts';
import { parseScrape, type Sample, total } from './scrape.ts';

const WAKE = { polls: 30, pollMs: 100 } as const;

export interface NodeView {
  readonly url: string;
  readonly status: ClusterStatus;
  readonly health: Health;
  readonly version: string;
  /** It runs in a Durable Object, which has no command line or configuration file. */
  readonly inWorker: boolean;
  readonly samples: readonly Sample[];
  /** Monotonic time of the scrape. */
  readonly at: number;
  /** How far its clock is ahead of this machine's at least; negative if behind. */
  readonly skewMs: number | null;
  /** Also empty if the token, release or runtime does not expose statement totals. */
  readonly slow: readonly SlowQuery[];
}

/** A member as listed in the best view, with its own view or the error from requesting it. */
export interface SurveyedMember {
  readonly member: MemberStatus;
  readonly view: NodeView | QuorliteError;
}

export interface Survey {
  /** The view of the leader, or else of the most up-to-date node. */
  readonly best: NodeView;
  readonly members: readonly SurveyedMember[];
  /** Nodes at the given URLs that belong to another cluster. */
  readonly foreignNodes: readonly NodeView[];
}

/** Rejects if none of `urls` responds. */
export async function survey(request: NodeRequest, urls: readonly string[]): Promise<Survey> {
  const pending = new Map<string, Promise<SurveyedMember['view']>>();
  function fetchView(url: string): Promise<SurveyedMember['view']> {
    if (!pending.has(url)) pending.set(url, viewOf(request, url).catch(asQuorliteError));
    return pending.get(url)!;
  }
  const responses = await Promise.all(urls.map(fetchView));
  const named = responses.filter(isView);
  const first = named.find(({ status }) => status.clusterId !== '') ?? named[0];
  if (!first)
    throw (responses as QuorliteError[]).find(({ code }) => code !== 'NO_QUORUM') ?? responses[0];
  const belongs = ({ status }: NodeView): boolean => status.clusterId === first.status.clusterId;

  async function visit(member: MemberStatus): Promise<SurveyedMember> {
    const view = await fetchView(reachedAt(member, first!.url));
    // A given URL may be a tunnel to a node whose advertised URL is unreachable from here.
    const tunnel = named.find((one) => belongs(one) && one.status.node === member.id);
    return { member, view: isView(view) ? view : (tunnel ?? view) };
  }
  const found = viewsOf(await Promise.all(first.status.members.map(visit)));
  const best = [...found, ...named].filter(belongs).sort(byRecency)[0]!;
  return {
    best,
    members: await Promise.all(best.status.members.map(visit)),
    foreignNodes: named.filter((view) => !belongs(view) && view.status.clusterId !== ''),
  };
}

/** Never sends a token that was given for an HTTPS URL over plain HTTP. */
function reachedAt({ url }: MemberStatus, named: string): string {
  return named.startsWith('https:') ? url.replace(/^http:/, 'https:') : url;
}

function byRecency({ status: a }: NodeView, { status: b }: NodeView): number {
  return (
    b.term - a.term ||
    Number(b.role === 'leader') - Number(a.role === 'leader') ||
    b.index - a.index
  );
}

export function isView(view: SurveyedMember['view']): view is NodeView {
  return !(view instanceof QuorliteError);
}

/** Whether the member itself responded, and not another replica at its address. */
export function isOwnView({ member, view }: SurveyedMember): boolean {
  return isView(view) && view.status.replica === member.replica;
}

/** Whether the member's node is running as a new replica, which means with another data directory. */
export function hasLostData(surveyed: SurveyedMember): boolean {
  const { member, view } = surveyed;
  return (
    !member.reachable && isView(view) && view.status.node === member.id && !isOwnView(surveyed)
  );
}

export function viewsOf(members: readonly SurveyedMember[]): NodeView[] {
  return members.map(({ view }) => view).filter(isView);
}

/** The statement shapes of all members, worst first. */
export function worstStatements({ members }: Survey): ReturnType<typeof worstOfNodes> {
  return worstOfNodes(
    viewsOf(members).map(({ status, slow }) => ({ node: status.node, queries: slow })),
  );
}

function isStarting({ members, waiting }: ClusterStatus): boolean {
  return members.length <= 1 && waiting !== '';
}

async function viewOf(request: NodeRequest, url: string): Promise<NodeView> {
  const json = async <T>(path: string): Promise<T> => JSON.parse(await request(url, path));
  let status = await json<ClusterStatus>('/v1/cluster');
  const { version, runtime } = await json<{ version: string; runtime?: string }>('/v1/version');
  const inWorker = runtime === 'workerd';
  // The first request may have woken a standalone database, which has not elected itself yet.
  for (let polls = 0; inWorker && isStarting(status) && polls < WAKE.polls; polls++) {
    await new Promise((resolve) => setTimeout(resolve, WAKE.pollMs));
    status = await json<ClusterStatus>('/v1/cluster');
  }
  const [health, { queries }] = await Promise.all([
    json<Health>('/readyz'),
    json<{ queries: SlowQuery[] }>('/v1/slow-queries').catch(() => ({ queries: [] })),
  ]);
  const sent = Date.now();
  const samples = parseScrape(await request(url, '/metrics'));
  const time = total(samples, 'time_seconds');
  const skewMs = time && time * 1000 - Math.min(Math.max(time * 1000, sent), Date.now());
  const slow = queries.map(currentForm);
  return { url, status, health, version, inWorker, samples, at: performance.now(), skewMs, slow };
}
