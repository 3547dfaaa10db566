/** HTTP API response types, limited to the fields that the console reads. */

import type { BackupStatus } from '../../../src/node/backup-contract.ts';
import type { Grant } from '../../../src/wire/access/grant.ts';
import type { JsonValue } from '../../kit/values.ts';

/** One member in `GET /v1/cluster`. */
export interface MemberStatus {
  readonly id: number;
  readonly replica: string;
  readonly url: string;
  readonly role: 'leader' | 'follower' | 'learner' | 'candidate' | 'unknown';
  readonly voter: boolean;
  readonly matchIndex: number | null;
  readonly lagMs: number | null;
  readonly reachable: boolean;
}

/** `GET /v1/cluster`. */
export interface ClusterStatus {
  readonly clusterId: string;
  readonly leader: number | null;
  readonly leaderUrl: string | null;
  readonly term: number;
  readonly index: number;
  /** The node that reported this status. */
  readonly node: number;
  readonly replica: string;
  readonly role: MemberStatus['role'];
  readonly members: readonly MemberStatus[];
  readonly waiting: string;
  readonly backup?: BackupStatus;
  readonly features: { readonly level: number; readonly newest: number; readonly waiting: string };
}

export interface Column {
  readonly name: string;
  readonly decltype: string | null;
}

/** `POST /v1/query`. */
export interface QueryResponse {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly JsonValue[])[];
  readonly lagMs: number | null;
  readonly index: number;
  readonly history: string;
}

/** The result of one statement of a write. */
export interface StatementResponse {
  readonly rowsAffected: number;
  readonly lastInsertRowid: JsonValue;
  readonly columns?: readonly Column[];
  readonly rows?: readonly (readonly JsonValue[])[];
}

/** `POST /v1/execute`. */
export interface ExecuteResponse extends StatementResponse {
  readonly index: number;
  readonly history: string;
}

/** The log position of a write. */
export interface Written {
  readonly index: number;
  readonly history: string;
}

/** `POST /v1/txn`. */
export interface TxnResponse {
  readonly results: readonly StatementResponse[];
  readonly index: number;
  readonly history: string;
}

export interface LoggedParam {
  readonly type: string;
  readonly length?: number;
  readonly value?: JsonValue;
}

export type LoggedParams = readonly LoggedParam[] | { readonly [name: string]: LoggedParam };

export interface LoggedStatement {
  readonly sql: string;
  readonly sqlLength?: number;
  readonly params?: LoggedParams;
  readonly runs?: number;
}

export interface LoggedCommand extends Partial<LoggedStatement> {
  readonly from: 'session' | 'key' | 'node';
  readonly op: string | null;
  readonly atomic?: boolean;
  readonly statementCount?: number;
  readonly statements?: readonly LoggedStatement[];
  readonly migrations?: readonly (LoggedStatement & {
    readonly id: number;
    readonly name: string;
  })[];
  readonly patch?: { readonly [name: string]: number };
}

export interface LoggedMembership {
  readonly type: 'found' | 'change' | 'leave';
  readonly members?: readonly { readonly id: number; readonly url: string }[];
  readonly changes?: readonly {
    readonly type: 'voter' | 'learner' | 'remove';
    readonly id?: number;
    readonly url?: string;
    readonly replica?: string;
  }[];
}

export interface LoggedEntry {
  readonly index: number;
  readonly term: number;
  readonly kind: 'empty' | 'commands' | 'membership' | 'level' | 'engine';
  readonly bytes: number;
  readonly slow: boolean;
  /** Absent for `main` and for entries of the cluster. */
  readonly database?: string;
  readonly wallMs?: number;
  readonly commandCount?: number;
  readonly commands?: readonly LoggedCommand[];
  readonly membership?: LoggedMembership;
  /** The new feature level. */
  readonly level?: number;
  /** The new SQL engine. */
  readonly engine?: string;
}

/** `GET /v1/log`. */
export interface LogResponse {
  readonly entries: readonly LoggedEntry[];
  readonly first: number;
  readonly last: number;
  readonly commit: number;
  readonly applied: number;
}

/** An error, `application/problem+json`. */
export interface Problem {
  readonly title: string;
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly outcome: 'not-applied' | 'applied' | 'unknown';
  readonly retryable: boolean;
  readonly statement?: number;
  readonly offset?: number;
  readonly sqliteCode?: string;
  readonly hint?: string;
}

/** `GET /v1/whoami`. */
export interface TokenHolder extends Grant {
  readonly kind: 'open' | 'secret' | 'token' | 'jwt';
  readonly name: string;
  readonly expiresAt: number | null;
}
