/** The service of a token that has only the `sync` right. It refuses every method that is not listed here. */
import type { ClusterStatus, NodeService } from '../../../node/contract.ts';
import type { Guard } from './guard.ts';

/** These check the caller's rights themselves, or return only what response headers and health checks show. */
const ALLOWED: readonly string[] = [
  'write',
  'findDatabase',
  'whenFresh',
  'ready',
  'hasLongWrite',
  'summary',
  'now',
  'id',
] satisfies (keyof NodeService)[];

export function syncService(guard: Guard, guarded: NodeService): NodeService {
  const service: { [name: string]: unknown } = {};
  const refuse = (): void => guard.needs('read');
  for (const [name, member] of Object.entries(guarded)) {
    if (ALLOWED.includes(name)) service[name] = member;
    else if (typeof member === 'function') service[name] = refuse;
  }
  service['status'] = () => blankStatus(guarded.status());
  return service as unknown as NodeService;
}

/** What a client needs to encode its calls. */
function blankStatus({ clusterId, dates, numbers, features }: ClusterStatus): ClusterStatus {
  return {
    clusterId,
    dates,
    numbers,
    features: { level: features.level, newest: features.level, waiting: '' },
    leader: null,
    leaderUrl: null,
    term: 0,
    index: 0,
    node: 0,
    replica: '',
    role: 'unknown',
    members: [],
    waiting: '',
  };
}
