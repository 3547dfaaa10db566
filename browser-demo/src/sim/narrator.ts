/** Turns node logs and Raft messages into event descriptions. */
import { type Message, MessageType } from '../../../src/wire/message.ts';
import type { Member } from './member.ts';
import type { InFlightMessage } from './network.ts';
import type { EventKind } from './protocol.ts';

export type ReportEvent = (node: number, kind: EventKind, text: string) => void;

export class Narrator {
  readonly #report: ReportEvent;
  readonly #members: () => readonly Member[];
  /** The latest vote request, by candidate and voter. */
  readonly #voteRequests = new Map<string, Message>();
  #membership = 0;

  constructor(members: () => readonly Member[], report: ReportEvent) {
    this.#members = members;
    this.#report = report;
  }

  logged(member: Member, event: string, fields: { readonly [name: string]: unknown }): void {
    const { id } = member;
    switch (event) {
      case 'role':
        this.#role(id, String(fields['role']), Number(fields['term']), Number(fields['leader']));
        return;
      case 'membership':
        this.#membershipChanged(id, fields);
        return;
      case 'checkpoint':
        this.#report(id, 'disk', `n${id} wrote a checkpoint at ${fields['index']}`);
        return;
      case 'receiving snapshot':
        // Reported on message delivery instead, where the sender is known.
        return;
      case 'snapshot installed':
        this.#report(id, 'disk', `n${id} installed the snapshot at ${fields['index']}`);
        return;
      default:
        if (/fail|stop|corrupt|refus|install|snapshot/.test(event)) this.#other(id, event, fields);
    }
  }

  #other(id: number, event: string, fields: { readonly [name: string]: unknown }): void {
    // Replacing a duplicate connection is routine.
    if (event === 'connection refused' && /already|duplicate/.test(String(fields['reason'])))
      return;
    const what = fields['reason'] ?? fields['error'] ?? fields['message'];
    const index = fields['index'] === undefined ? '' : ` at ${fields['index']}`;
    this.#report(id, 'disk', `n${id}: ${event}${index}${what === undefined ? '' : `: ${what}`}`);
  }

  #role(id: number, role: string, term: number, leader: number): void {
    if (role === 'leader') this.#report(id, 'role', `n${id} is elected leader in term ${term}`);
    if (role === 'candidate') this.#report(id, 'vote', `n${id} starts an election in term ${term}`);
    if (role === 'preCandidate') {
      this.#report(id, 'vote', `n${id} has no leader and starts a pre-vote, a trial election`);
    }
    if (role !== 'follower') return;
    if (leader !== 0) this.#report(id, 'role', `n${id} follows n${leader} in term ${term}`);
  }

  #membershipChanged(id: number, fields: { readonly [name: string]: unknown }): void {
    const index = Number(fields['index']);
    if (index <= this.#membership) return;
    this.#membership = index;
    const learners = Number(fields['learners']);
    const more = learners === 0 ? '' : `, ${learners} ${learners === 1 ? 'learner' : 'learners'}`;
    const joint = fields['joint'] === true ? '; both the old and the new majority must agree' : '';
    this.#report(id, 'member', `membership at ${index}: ${fields['voters']} voters${more}${joint}`);
  }

  sent({ from, to, message }: InFlightMessage): void {
    if (message?.type !== MessageType.voteReply) return;
    if (message.reject) this.#refused(from, to, message.term);
    else if (from !== to)
      this.#report(from, 'vote', `n${from} votes for n${to} in term ${message.term}`);
  }

  taken({ from, to, message, kind, text }: InFlightMessage): void {
    if (message?.type === MessageType.vote) this.#voteRequests.set(`${from} ${to}`, message);
    if (kind === 'snapshot' && text === 'snapshot start') {
      this.#report(to, 'disk', `n${to} receives a snapshot from n${from}`);
    }
  }

  #refused(voter: number, candidate: number, term: number): void {
    const request = this.#voteRequests.get(`${candidate} ${voter}`);
    const raft = this.#member(voter)?.inside?.replica.raft;
    const who = `n${voter} denies n${candidate} its vote in term ${request?.term ?? term}`;
    let why = 'it has already voted';
    if (raft && request) {
      const own = raft.termAt(raft.lastIndex) ?? 0;
      const older =
        request.logTerm < own || (request.logTerm === own && request.index < raft.lastIndex);
      if (older) why = `n${candidate}'s log is older`;
      else if (request.term < raft.term) why = `it is already in term ${raft.term}`;
      else if (raft.leader !== 0)
        why = `it is in contact with leader n${this.#nodeOf(raft.leader)}`;
    }
    this.#report(voter, 'vote', `${who}: ${why}`);
  }

  #member(id: number): Member | undefined {
    return this.#members().find((member) => member.id === id);
  }

  #nodeOf(replica: number): number {
    return this.#members().find(({ inside }) => inside?.self === replica)?.id ?? 0;
  }
}
