/** Finds the members of a cluster from any of its URLs, and asks each for its own view. It needs no leader. */
import type { ClusterStatus, Health, MemberStatus } from '../../node/contract.ts';
import type { SlowQuery } from '../../node/reports/slow-queries.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { Ask } from './ask.ts';
import { parseScrape, type Sample, total } from './scrape.ts';

/** What a node says of itself. */
export interface NodeView {
  readonly url: string;
  readonly status: ClusterStatus;
  readonly health: Health;
  readonly version: string;
  readonly samples: readonly Sample[];
  /** When they came, monotonic milliseconds. */
  readonly at: number;
  /** By how much its clock is ahead of this machine's at least, or behind; milliseconds. */
  readonly skewMs: number | null;
  /** None also where token, release or runtime do not show them. */
  readonly slow: readonly SlowQuery[];
}

/** A member as the best view has it, and its own view or why there is none. */
export interface Surveyed {
  readonly member: MemberStatus;
  readonly view: NodeView | QuorliteError;
}

/** One look at a cluster. */
export interface Survey {
  /** The view of the leader, or else of the node that knows most. */
  readonly best: NodeView;
  readonly members: readonly Surveyed[];
  /** Those that were named and belong to another cluster. */
  readonly strangers: readonly NodeView[];
}

/** Rejects when none of `urls` answers. */
export async function survey(ask: Ask, urls: readonly string[]): Promise<Survey> {
  const asked = new Map<string, Promise<Surveyed['view']>>();
  function look(url: string): Promise<Surveyed['view']> {
    if (!asked.has(url)) asked.set(url, viewOf(ask, url).catch(asQuorliteError));
    return asked.get(url)!;
  }
  const answers = await Promise.all(urls.map(look));
  const named = answers.filter(isView);
  const first = named.find(({ status }) => status.clusterId !== '') ?? named[0];
  if (!first)
    throw (answers as QuorliteError[]).find(({ code }) => code !== 'NO_QUORUM') ?? answers[0];
  const belongs = ({ status }: NodeView): boolean => status.clusterId === first.status.clusterId;

  async function visit(member: MemberStatus): Promise<Surveyed> {
    const view = await look(reachedAt(member, first!.url));
    // A URL that was named may be a tunnel to a node whose own URL leads nowhere from here.
    const tunnel = named.find((one) => belongs(one) && one.status.node === member.id);
    return { member, view: isView(view) ? view : (tunnel ?? view) };
  }
  const found = viewsOf(await Promise.all(first.status.members.map(visit)));
  const best = [...found, ...named].filter(belongs).sort(byKnowledge)[0]!;
  return {
    best,
    members: await Promise.all(best.status.members.map(visit)),
    strangers: named.filter((view) => !belongs(view) && view.status.clusterId !== ''),
  };
}

/** A token that was given for an encrypted URL goes to no plain one. */
function reachedAt({ url }: MemberStatus, named: string): string {
  return named.startsWith('https:') ? url.replace(/^http:/, 'https:') : url;
}

function byKnowledge({ status: a }: NodeView, { status: b }: NodeView): number {
  return (
    b.term - a.term ||
    Number(b.role === 'leader') - Number(a.role === 'leader') ||
    b.index - a.index
  );
}

/** Whether the node answered. */
export function isView(view: Surveyed['view']): view is NodeView {
  return !(view instanceof QuorliteError);
}

/** The views of those that answered. */
export function viewsOf(members: readonly Surveyed[]): NodeView[] {
  return members.map(({ view }) => view).filter(isView);
}

async function viewOf(ask: Ask, url: string): Promise<NodeView> {
  const json = async <T>(path: string): Promise<T> => JSON.parse(await ask(url, path));
  const status = await json<ClusterStatus>('/v1/cluster');
  const [health, { version }, { queries: slow }] = await Promise.all([
    json<Health>('/readyz'),
    json<{ version: string }>('/v1/version'),
    json<{ queries: SlowQuery[] }>('/v1/slow-queries').catch(() => ({ queries: [] })),
  ]);
  const sent = Date.now();
  const samples = parseScrape(await ask(url, '/metrics'));
  const time = total(samples, 'time_seconds');
  const skewMs = time && time * 1000 - Math.min(Math.max(time * 1000, sent), Date.now());
  return { url, status, health, version, samples, at: performance.now(), skewMs, slow };
}
