/**
 * Requests of connected clients that few make: an export of the database, the feed of an observer. Browsers load their
 * code with the first of them; servers have it from the beginning, since an upgrade in place takes the files away.
 */
import { readForm } from '../../export/form.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { readObserve } from '../../wire/feeding.ts';
import type { DecodedCall } from '../../wire/stream-service.ts';
import { freshnessShape } from '../freshness.ts';
import type { ConnectedClient, OpenRequests, RareRequests, StartedRequest } from './contract.ts';
import { ExportStream } from './export.ts';
import { FeedStream } from './feed.ts';
import { parseArgument, startCall } from './rare-calls.ts';

function openExport(
  requests: OpenRequests,
  request: number,
  { argument, timeoutMs, credit }: DecodedCall,
  client: ConnectedClient,
): StartedRequest {
  const {
    consistency = 'linearizable',
    minIndex = 0,
    history: cluster = '',
    ...form
  } = parseArgument(argument);
  const { history, ...fresh } = freshnessShape.read(
    { consistency, minIndex, history: cluster },
    [],
  );
  const asked = {
    consistency: 'linearizable' as const,
    ...fresh,
    history: history || undefined,
    timeoutMs,
    client,
  };
  return new ExportStream(requests, request, asked, readForm(form), credit);
}

function openFeed(
  requests: OpenRequests,
  request: number,
  body: Uint8Array,
  { level }: ConnectedClient,
): StartedRequest {
  const asked = readObserve(new ByteReader(body), body.length);
  const source = requests.context.service.feed?.();
  if (!source) {
    throw new QuorliteError('NOT_SUPPORTED', 'observers cannot replicate from this node', {
      hint: 'use the URLs of cluster members',
    });
  }
  return new FeedStream(requests, request, asked, source, level);
}

/** All of them. */
export const rareRequests: RareRequests = { openExport, openFeed, startCall };
