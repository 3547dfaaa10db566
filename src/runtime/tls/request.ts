/** A request of the web's kind with certificates of our choice, for which `fetch` has no option that all runtimes know. */
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { Agent, type RequestOptions, request as secureRequest } from 'node:https';

const WITHOUT_BODY: ReadonlySet<number> = new Set([204, 205, 304]);

/** Connections that stay open. Each holder of certificates has its own: another one would have checked them otherwise. */
export function createAgent(): Agent {
  return new Agent({ keepAlive: true, timeout: 30_000, maxCachedSessions: 0 });
}

/** Sends `request` to `url`. Its body is sent whole; that of the answer streams. */
export async function requestOver(
  url: string,
  request: Request,
  signal: AbortSignal,
  options: RequestOptions,
): Promise<Response> {
  const body = request.body === null ? undefined : Buffer.from(await request.arrayBuffer());
  const common = { method: request.method, headers: Object.fromEntries(request.headers) };
  signal.throwIfAborted();
  const sent = url.startsWith('https:')
    ? secureRequest(url, { ...options, ...common })
    : plainRequest(url, common);
  let answer: IncomingMessage | null = null;
  function abort(): void {
    if (answer?.complete) answer.resume();
    else sent.destroy(signal.reason);
  }
  signal.addEventListener('abort', abort);
  sent.once('close', () => signal.removeEventListener('abort', abort));
  answer = await new Promise<IncomingMessage>((resolve, reject) => {
    sent.on('error', reject).once('response', resolve).end(body);
  });
  return responseOf(answer);
}

function responseOf(answer: IncomingMessage): Response {
  const { statusCode: status = 500, rawHeaders } = answer;
  const headers = new Headers();
  for (let i = 0; i < rawHeaders.length; i += 2) headers.append(rawHeaders[i]!, rawHeaders[i + 1]!);
  if (WITHOUT_BODY.has(status)) {
    answer.resume();
    return new Response(null, { status, headers });
  }
  const chunks: AsyncIterator<Buffer> = answer[Symbol.asyncIterator]();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(new Uint8Array(value));
    },
    cancel: () => void answer.destroy(),
  });
  return new Response(body, { status, headers });
}
