/** For tests in which three instances of an application are the cluster, and clients write while its leader dies. */
import type { ClusterStatus } from '../../src/node/contract.ts';
import { eventually, freePorts } from './process-cluster.ts';

export interface Member {
  readonly url: string;
  /** Its data directory is relative to the working directory. */
  readonly env: Readonly<Record<string, string>>;
}

const CLIENTS = 4;
const CREATES = 100;
const CREATES_BEFORE_THE_FAULT = 30;

export async function embeddedMembers(): Promise<Member[]> {
  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const nodes = urls.map((url, at) => `${at + 1}=${url}`).join(',');
  return urls.map((url, at) => ({
    url,
    env: { QUORLITE_NODE_ID: String(at + 1), QUORLITE_NODES: nodes, QUORLITE_DATA_DIR: 'member' },
  }));
}

/** The position of the leader. */
export async function leaderAmong(members: readonly Member[]): Promise<number> {
  const id = await eventually(async () => {
    const response = await fetch(`${members[0]!.url}/v1/cluster`).catch(() => null);
    return response?.ok ? ((await response.json()) as ClusterStatus).leader : null;
  });
  return id - 1;
}

/**
 * Makes concurrent creates, without retries, and causes the fault while they run. Returns their titles, or rejects with
 * the first failure.
 */
export async function createWhile(
  creators: readonly ((title: string) => Promise<unknown>)[],
  fault: () => Promise<unknown>,
): Promise<string[]> {
  const titles: string[] = [];
  async function client(at: number): Promise<void> {
    while (titles.length < CREATES) {
      const title = `record ${titles.length}`;
      if (titles.push(title) === CREATES_BEFORE_THE_FAULT) await fault();
      await creators[at % creators.length]!(title);
    }
  }
  await Promise.all(Array.from({ length: CLIENTS }, (_, at) => client(at)));
  return titles;
}
