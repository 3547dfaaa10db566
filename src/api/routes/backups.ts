/** `/v1/backups`, for admins: take a full copy and how long that may take, list backups, download one. */
import { download } from '../../client/backup-download.ts';
import { askBackups } from '../../node/ask-backups.ts';
import type { BackupRequest } from '../../node/backup-contract.ts';
import { jsonResponse, timeoutOf, timeoutQuery } from '../answer.ts';
import type { Call } from '../context.ts';
import type { Answer } from '../messages.ts';
import { type AnyRoute, route } from '../route.ts';
import { described, object } from '../shape.ts';

/** A copy may take so many times as long as other requests. */
const TIMEOUT_FACTOR = 60;

const MOMENT = { index: { type: 'integer' }, time: { type: 'string' } } as const;
const ENTRY = {
  type: 'object',
  required: ['name', 'cluster', 'from', 'to', 'copies', 'keys'],
  properties: {
    name: { type: 'string' },
    cluster: { type: 'string' },
    from: { type: 'object', properties: MOMENT },
    to: { type: 'object', properties: MOMENT },
    copies: {
      type: 'array',
      items: { type: 'object', properties: { ...MOMENT, bytes: { type: 'integer' } } },
    },
    keys: {
      type: 'array',
      items: { type: 'string' },
      description: 'Fingerprints of the public keys that the backup is encrypted to',
    },
  },
} as const;

function ask(call: Call<unknown>, request: BackupRequest, factor?: number): Promise<unknown> {
  const timeoutMs = timeoutOf(call, timeoutQuery(call), factor);
  return new Promise((resolve, reject) => {
    askBackups(call.api.service, request, timeoutMs, (error, answer) =>
      error ? reject(error) : resolve(answer),
    );
  });
}

async function archive(call: Call): Promise<Response> {
  const name = call.path['name']!;
  const chunks = download((request) => ask(call, request), name);
  // What is no name of a backup has failed here, before it gets into a header.
  const first = await chunks.next();
  const headers = {
    'content-type': 'application/x-tar',
    'content-disposition': `attachment; filename="${name}.tar"`,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  };
  if (call.request.method === 'HEAD') {
    await chunks.return();
    return new Response(null, { headers });
  }
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(first.value!),
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: async () => void (await chunks.return()),
  });
  return new Response(body, { headers });
}

/** Answers what reads or writes a whole copy. */
export async function answerSlowly(call: Call<unknown>, request: BackupRequest): Promise<Answer> {
  return jsonResponse(call.api, JSON.stringify(await ask(call, request, TIMEOUT_FACTOR)));
}

/** What all routes of backups have. */
export const BACKUP_ROUTE = {
  access: 'admin',
  query: { timeoutMs: 'Request timeout in milliseconds' },
} as const;

/** See the file's comment. */
export const backupRoutes: readonly AnyRoute[] = [
  route({
    ...BACKUP_ROUTE,
    method: 'POST',
    path: '/v1/backups',
    summary: 'Take a full backup',
    body: object<{ readonly [name: string]: never }>({}, []),
    bodyOptional: true,
    answer: described('Backup', ENTRY),
    handle: (call) => answerSlowly(call, { op: 'create' }),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'GET',
    path: '/v1/backups',
    summary: 'List backups and the time range that each can restore',
    answer: described('BackupsAnswer', {
      type: 'object',
      required: ['backups'],
      properties: { backups: { type: 'array', items: ENTRY } },
    }),
    handle: async (call) =>
      jsonResponse(call.api, JSON.stringify({ backups: await ask(call, { op: 'list' }) })),
  }),
  route({
    ...BACKUP_ROUTE,
    method: 'GET',
    path: '/v1/backups/:name',
    summary: 'Download the latest full backup and the log entries after it as a tar file',
    answer: 'application/x-tar',
    handle: archive,
  }),
];
