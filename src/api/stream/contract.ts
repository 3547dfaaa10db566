/** What the server of the client protocol is to others, and what its connections, requests and streams are to each other. */

import type { NodeService, ReadClient } from '../../node/contract.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Door } from '../../telemetry/monitor.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { FrameWriter } from '../../wire/stream.ts';
import type { DecodedCall } from '../../wire/stream-service.ts';
import type { Caller, Gate } from '../access/contract.ts';
import type { StreamLimits } from './limits.ts';

/** Numbers for metrics. */
export interface StreamServerStats {
  readonly connections: number;
  readonly running: number;
  readonly accepted: number;
  /** Observers that are fed. */
  readonly observers: number;
}

/** Serves clients over links. */
export interface StreamServer {
  /** Takes a link that was accepted at `STREAM_PATH`; returns where its events go. `remote` is for the log. */
  accept(link: Link, remote: string): LinkEvents;
  /**
   * Answers the frames of one HTTP request, whose caller was let in: the body of the response, which ends with the last
   * answer. For clients whose WebSockets do not get through.
   */
  exchange(message: Uint8Array, remote: string, caller: Caller): ReadableStream<Uint8Array>;
  stats(): StreamServerStats;
  /** Sends clients elsewhere, answers what runs within `limits.drainMs`, closes; then calls `done`. */
  close(done: () => void): void;
}

/** What requests need of the server. */
export interface RequestContext {
  /** For requests: as their caller may use it. */
  readonly service: NodeService;
  /** Absent in a page, where whoever is let in may do everything. */
  readonly gate?: Gate | undefined;
  readonly caller?: Caller;
  readonly platform: Platform;
  readonly limits: StreamLimits;
  readonly logger: Logger;
  /** Observers that are fed, by all connections. */
  readonly feeds: Set<RunningRequest>;
  /** Absent: nothing is counted or traced. */
  readonly door?: Door | undefined;
  /** Requests that few clients make, or what loads them. */
  readonly rare: RareRequests | (() => Promise<RareRequests>);
}

/** The client of a connection, to whom its requests are answered. */
export interface ConnectedClient extends ReadClient {
  readonly context: RequestContext;
  /** Where answers are written; `flushSoon` follows each. */
  readonly frames: FrameWriter;
  /** The newest feature level that the client can apply. */
  readonly level: number;
  readonly isDraining: boolean;
  /** Sends an error; with request 0 it is about the connection. */
  sendError(request: number, error: QuorliteError): void;
  /** What is written until pending I/O has had its turn goes out as one message. Never call it amid a frame. */
  flushSoon(): void;
  /** Closes after the last answer, while draining. */
  leaveWhenIdle(): void;
}

/** The requests of one connection, where each of them leaves its answer. */
export interface OpenRequests {
  readonly context: RequestContext;
  readonly frames: FrameWriter;
  /** Whether the request still waits for its (last) answer. */
  isRunning(request: number): boolean;
  /** Sends what was written for a request that goes on. */
  flushSoon(): void;
  /** Ends a request whose answer was written. */
  finish(request: number): void;
  /** Ends a request with an error. */
  fail(request: number, error: QuorliteError): void;
}

/** A running request. */
export interface RunningRequest {
  /** Bytes that it holds. */
  readonly bytes: number;
  /** Gives up; nothing is answered afterwards. */
  cancel(): void;
  /** The client takes so many bytes more; streams have it. */
  credit?(bytes: number): void;
  /** The node stops, which ends what has no end of its own. */
  readonly end?: ((error: QuorliteError) => void) | undefined;
}

/** One that is started after it was noted. */
export interface StartedRequest extends RunningRequest {
  start(): void;
}

/** Requests that few clients make, whose code browsers load with the first of them. */
export interface RareRequests {
  /** The file of the database. Throws `BAD_REQUEST`. */
  openExport(
    requests: OpenRequests,
    request: number,
    call: DecodedCall,
    client: ConnectedClient,
  ): StartedRequest;
  /** What an observer follows; `body` is that of its frame. Throws `FORBIDDEN`, `NOT_SUPPORTED`. */
  openFeed(
    requests: OpenRequests,
    request: number,
    body: Uint8Array,
    client: ConnectedClient,
  ): StartedRequest;
  /** Runs a call and answers it. Throws `BAD_REQUEST` for a wrong argument, `NOT_SUPPORTED` for an unknown method. */
  startCall(requests: OpenRequests, request: number, call: DecodedCall): void;
}
