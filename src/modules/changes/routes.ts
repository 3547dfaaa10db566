/**
 * `GET /v1/changes`: the change feed as Server-Sent Events. A listener that lags beyond the
 * retention gets a `gap` event, and resumes at the oldest retained change.
 */
import type { Call } from '../../api/context.ts';
import { readOnce } from '../../api/read.ts';
import { type AnyRoute, route } from '../../api/route.ts';
import {
  EVENT_STREAM,
  gapOf,
  lastEventId,
  QUIET_MS,
  type ServerEvent,
  serveEvents,
} from '../../api/server-sent-events.ts';
import { yieldToEventLoop } from '../../api/time-slice.ts';
import { LAG_MS, POLL_MARGIN_MS } from '../retry-wait.ts';
import type { ReadPage } from './client.ts';
import { decodePage } from './decode.ts';
import { changeJson } from './json.ts';
import { confirmed } from './listen.ts';
import { CHANGES } from './operations.ts';

function streamChanges(call: Call): Promise<Response> {
  const tables = call.query?.get('tables')?.split(',') ?? null;
  const last = lastEventId(call);
  let after = last ?? call.query?.get('after') ?? null;
  return serveEvents(call, async (listening, isFirst): Promise<ServerEvent[]> => {
    const page = pagesOf(listening, tables);
    // A listener that is catching up never waits, so yield between its pages.
    if (after?.includes('.')) await yieldToEventLoop();
    try {
      const rows = await confirmed(page(after, isFirst ? 0 : QUIET_MS), page, after);
      const { events, reached } = decodePage(rows, tables);
      after = reached;
      if (events.length === 0) return [{ id: reached }];
      return events.map((event) => ({ id: event.id, data: changeJson(event) }));
    } catch (error) {
      if (isFirst && last === null) throw error;
      after = '0';
      return [gapOf(error)];
    }
  });
}

function pagesOf(call: Call, tables: readonly string[] | null): ReadPage {
  return async (after, waitMs, consistency = { maxLagMs: LAG_MS }) => {
    const params = [after, tables && JSON.stringify(tables), waitMs];
    const read = { sql: CHANGES.name, call: true, params, consistency };
    return (await readOnce(call, { ...read, timeoutMs: waitMs + POLL_MARGIN_MS })).rows;
  };
}

export const changeRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/changes',
    summary: 'Stream the change feed (CDC) as Server-Sent Events',
    access: 'read',
    query: {
      after:
        'Event id or log index to resume after; 0 for all retained changes. Default: only new changes',
      tables: 'Comma-separated table names. Default: all tables',
    },
    response: EVENT_STREAM,
    handle: streamChanges,
  }),
];
