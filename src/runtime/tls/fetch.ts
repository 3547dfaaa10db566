/**
 * `fetch` on top of `node:https`, because native `fetch` has no portable option for certificates.
 */
import { type IncomingMessage, request as plainRequest } from 'node:http';
import { type RequestOptions, request as secureRequest } from 'node:https';

const WITHOUT_BODY: ReadonlySet<number> = new Set([204, 205, 304]);

/** Sends `request` to `url`. The request body is buffered, and the response body is streamed. */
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
  let incoming: IncomingMessage | null = null;
  function abort(): void {
    if (incoming?.complete) incoming.resume();
    else sent.destroy(signal.reason);
  }
  signal.addEventListener('abort', abort);
  sent.once('close', () => signal.removeEventListener('abort', abort));
  incoming = await new Promise<IncomingMessage>((resolve, reject) => {
    sent.on('error', reject).once('response', resolve).end(body);
  });
  return responseOf(incoming);
}

function responseOf(incoming: IncomingMessage): Response {
  const { statusCode: status = 500, rawHeaders } = incoming;
  const headers = new Headers();
  for (let i = 0; i < rawHeaders.length; i += 2) headers.append(rawHeaders[i]!, rawHeaders[i + 1]!);
  if (WITHOUT_BODY.has(status)) {
    incoming.resume();
    return new Response(null, { status, headers });
  }
  const chunks: AsyncIterator<Buffer> = incoming[Symbol.asyncIterator]();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(new Uint8Array(value));
    },
    cancel: () => void incoming.destroy(),
  });
  return new Response(body, { status, headers });
}
