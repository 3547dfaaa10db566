/**
 * HTTP client of `quorlite bench --http`, using `node:http` with keep-alive. `fetch` needs four
 * times the CPU time, so the benchmark would measure the client instead of the server.
 */
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { type AgentOptions, Agent as TlsAgent, request as tlsRequest } from 'node:https';
import { type ErrorCode, QuorliteError } from '../../wire/error.ts';

export interface HttpAgent {
  /** Resolves to the parsed JSON response. Throws the server's error, or `TIMEOUT`. */
  post(path: string, body: unknown): Promise<unknown>;
  close(): void;
}

/** `timeoutMs` applies to each request. `headers` are added to the JSON content headers. */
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
        const outgoing = start({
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
        outgoing.setTimeout(timeoutMs, () => outgoing.destroy(timeoutError(timeoutMs)));
        outgoing.on('error', reject);
        outgoing.on('response', (response) => read(response, outgoing, resolve, reject));
        outgoing.end(bytes);
      }),
    close: () => agent.destroy(),
  };
}

function read(
  response: IncomingMessage,
  outgoing: ClientRequest,
  resolve: (json: unknown) => void,
  reject: (error: Error) => void,
): void {
  const chunks: Buffer[] = [];
  response.on('data', (chunk: Buffer) => chunks.push(chunk));
  response.on('error', reject);
  response.on('end', () => {
    outgoing.setTimeout(0);
    try {
      resolve(checked(response.statusCode!, JSON.parse(Buffer.concat(chunks).toString())));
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

function timeoutError(timeoutMs: number): QuorliteError {
  return new QuorliteError('TIMEOUT', `no response within ${timeoutMs} ms`, { outcome: 'unknown' });
}
