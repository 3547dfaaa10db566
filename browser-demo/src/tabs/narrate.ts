/** Turns the node's log events into descriptions for the visitor. */
import type { LogFields, Logger } from '../../../src/platform/logger.ts';
import type { TabEvent } from './protocol.ts';

export function narrator(
  self: number,
  report: (kind: TabEvent['kind'], text: string) => void,
  roleChanged: (role: string) => void = () => {},
): Logger {
  let membership = '';
  function log(event: string, fields: LogFields = {}): void {
    if (event === 'role') roleChanged(String(fields['role']));
    const description = describe(event, fields);
    if (description !== null) report(...description);
  }
  function describe(event: string, fields: LogFields): [TabEvent['kind'], string] | null {
    switch (event) {
      case 'node starts':
        return fields['pristine'] === true
          ? ['disk', `Node ${self} starts with empty storage, as a new replica.`]
          : ['disk', `Node ${self} restarts; its last log index is ${fields['index']}.`];
      case 'role':
        return role(String(fields['role']), Number(fields['term']), Number(fields['leader']));
      case 'peer connected':
        return ['member', `Node ${fields['peer']} connected.`];
      case 'peer disconnected':
        return ['member', `Node ${fields['peer']} disconnected: ${fields['reason']}.`];
      case 'membership': {
        const text = members(fields);
        if (text === membership) return null;
        membership = text;
        return ['member', text];
      }
      case 'bootstrapping cluster':
        return ['member', `All nodes are connected: node ${self} bootstraps the cluster.`];
      case 'checkpoint':
        return ['disk', `Checkpoint written at index ${fields['index']}.`];
      default:
        return other(event, fields);
    }
  }
  function role(name: string, term: number, leader: number): [TabEvent['kind'], string] | null {
    if (name === 'leader') return ['role', `Node ${self} is elected leader in term ${term}.`];
    if (name === 'candidate') return ['vote', `Node ${self} starts an election in term ${term}.`];
    if (name === 'preCandidate') {
      return ['vote', `Node ${self} has no leader and starts a pre-vote, a trial election.`];
    }
    return leader === 0 ? null : ['role', `Node ${self} follows node ${leader} in term ${term}.`];
  }
  return { debug: () => {}, info: log, warn: log, error: log };
}

function members(fields: LogFields): string {
  const learners = Number(fields['learners']);
  const more = learners === 0 ? '' : `, ${learners} ${learners === 1 ? 'learner' : 'learners'}`;
  const joint = fields['joint'] === true ? '; the old and the new majority must both agree' : '';
  return `Members: ${fields['voters']} voters${more}${joint}.`;
}

/** Reports failures and snapshot installs. Routine connection replacements are skipped. */
function other(event: string, fields: LogFields): [TabEvent['kind'], string] | null {
  const reason = String(fields['reason'] ?? fields['error'] ?? fields['message'] ?? '');
  if (/already|duplicate|silent/.test(reason)) return null;
  if (!/fail|stop|corrupt|refus|install|damaged/.test(event)) return null;
  const index = fields['index'] === undefined ? '' : ` at ${fields['index']}`;
  const text = `${event}${index}${reason === '' ? '' : `: ${reason}`}.`;
  return [/install/.test(event) ? 'disk' : 'fault', text[0]!.toUpperCase() + text.slice(1)];
}
