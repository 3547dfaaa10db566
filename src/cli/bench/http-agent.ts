/**
 * How `quorlite bench --http` sends requests: over connections that stay open, through Node's own HTTP client. `fetch`
 * costs four times as much processor time, and a benchmark that measures its client says little about the server.
 */
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { type AgentOptions, Agent as TlsAgent, request as tlsRequest } from 'node:https';
import { type ErrorCode, QuorliteError } from '../../wire/error.ts';

/** Requests to one server. */
export interface HttpAgent {
  /** The JSON that answers `body`. Throws what a problem says, and `TIMEOUT`. */
  post(path: string, body: unknown): Promise<unknown>;
  /** Closes its connections. */
  close(): void;
}

/** Requests to `url`, each answered within `timeoutMs`, with `headers` beside those of JSON. */
export function createHttpAgent(
  url: string,
  timeoutMs: number,
  headers: { readonly [name: string]: string },
  trust?: AgentOptions,
): HttpAgent {
  const base = new URL(url);
  const secure = base.protocol === 'https:';
  const agent = secure
    ? new TlsAgent({ ...trust, keepAlive: true })
    : new Agent({ keepAlive: true });
  const start = secure ? tlsRequest : request;
  const prefix = base.pathname.replace(/\/+$/, '');
  return {
    post: (path, body) =>
      new Promise((resolve, reject) => {
        const bytes = Buffer.from(JSON.stringify(body));
        const sent = start({
          agent,
          host: base.hostname.replace(/^\[|\]$/g, ''),
          port: base.port,
          path: prefix + path,
          method: 'POST',
          headers: {
            ...headers,
            'content-type': 'application/json',
            'content-length': bytes.length,
          },
        });
        sent.setTimeout(timeoutMs, () => sent.destroy(tooLate(timeoutMs)));
        sent.on('error', reject);
        sent.on('response', (answer) => read(answer, sent, resolve, reject));
        sent.end(bytes);
      }),
    close: () => agent.destroy(),
  };
}

function read(
  answer: IncomingMessage,
  sent: ClientRequest,
  resolve: (json: unknown) => void,
  reject: (error: Error) => void,
): void {
  const chunks: Buffer[] = [];
  answer.on('data', (chunk: Buffer) => chunks.push(chunk));
  answer.on('error', reject);
  answer.on('end', () => {
    sent.setTimeout(0);
    try {
      resolve(checked(answer.statusCode!, JSON.parse(Buffer.concat(chunks).toString())));
    } catch (error) {
      reject(error as Error);
    }
  });
}

function checked(status: number, json: unknown): unknown {
  if (status < 300) return json;
  const problem = json as { readonly code?: ErrorCode; readonly detail?: string };
  throw new QuorliteError(problem.code ?? 'CORRUPT', problem.detail ?? `HTTP ${status}`);
}

function tooLate(timeoutMs: number): QuorliteError {
  return new QuorliteError('TIMEOUT', `no response within ${timeoutMs} ms`, { outcome: 'unknown' });
}
