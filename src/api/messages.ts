/**
 * What routes need of a request and may give as an answer: less than the web's `Request` and `Response`, whose streams and
 * signals cost Node more than a short query does.
 */

/** The headers of a request. */
export interface RequestHeaders {
  get(name: Lowercase<string>): string | null;
  has(name: Lowercase<string>): boolean;
}

/** A `Request`, or what a server has in its place. */
export interface ApiRequest
  extends Pick<Request, 'method' | 'url' | 'body' | 'arrayBuffer' | 'signal'> {
  readonly headers: RequestHeaders;
  /** All of the body, where it has arrived already. */
  readonly arrived?: Uint8Array;
  /** Tells what `signal` tells without making one: at once when the caller is gone. Returns how to stop listening. */
  onHangUp?(listener: () => void): () => void;
}

/** An answer of which all is there. Names of headers are in lower case. */
export class WholeAnswer {
  readonly status: number;
  readonly body: string | Uint8Array<ArrayBuffer>;
  readonly headers: Record<string, string>;

  constructor(body: WholeAnswer['body'], headers: Record<string, string>, status: number = 200) {
    this.status = status;
    this.body = body;
    this.headers = headers;
  }
}

/** What a route answers. */
export type Answer = Response | WholeAnswer;

/** An answer as the web has it. */
export function toResponse(answer: Answer): Response {
  if (!(answer instanceof WholeAnswer)) return answer;
  return new Response(answer.body, { status: answer.status, headers: answer.headers });
}

/** Calls `listener` when the caller hangs up, at once when it has. Returns how to stop listening. */
export function onHangUp(request: ApiRequest, listener: () => void): () => void {
  if (request.onHangUp !== undefined) return request.onHangUp(listener);
  const { signal } = request;
  if (signal.aborted) listener();
  else signal.addEventListener('abort', listener, { once: true });
  return () => signal.removeEventListener('abort', listener);
}
