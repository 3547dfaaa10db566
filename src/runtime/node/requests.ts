/**
 * How HTTP requests on Node get to the API and its answers back, and how many are served together. They wait until the loop has
 * read its sockets: by then short bodies are there, and parsing, querying and writing each run many times in a row.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import type { Api } from '../../api/app.ts';
import type { RequestEnvironment } from '../../api/context.ts';
import { type Answer, WholeAnswer } from '../../api/messages.ts';
import { problemResponse } from '../../api/problem.ts';
import { QuorliteError } from '../../wire/error.ts';
import { arrivedRequest } from './arrived-request.ts';

/** Requests that are begun before the first of them is answered. */
const TOGETHER = 32;

/** Serves `app`, in the order in which requests came. `hostname` stands for a missing Host header. */
export function serveRequests(
  app: Api,
  hostname: string,
  environmentOf: (incoming: IncomingMessage) => RequestEnvironment,
): RequestListener {
  // The program around this node keeps its own globals.
  const options = { hostname, errorHandler: refuseMalformed, overrideGlobalObjects: false };
  const adapter = getRequestListener(
    (request, { incoming }) => app.fetch(request, environmentOf(incoming as IncomingMessage)),
    options,
  );
  let gathering: ServerResponse[] | null = null;

  function serveAll(gathered: ServerResponse[]): void {
    if (gathering === gathered) gathering = null;
    for (const outgoing of gathered) serve(outgoing.req, outgoing);
  }

  function serve(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const request = arrivedRequest(incoming, outgoing);
    if (request === null) void adapter(incoming, outgoing);
    else void app.answer(request, environmentOf(incoming)).then((answer) => send(answer, outgoing));
  }

  function send(answer: Answer, outgoing: ServerResponse): void {
    if (answer instanceof WholeAnswer) {
      const { status, headers, body } = answer;
      headers['content-length'] = String(Buffer.byteLength(body));
      outgoing.writeHead(status, headers).end(body);
    } else {
      void getRequestListener(() => answer, options)(outgoing.req, outgoing);
    }
  }

  return (_, outgoing) => {
    // Begun together with the one before it on its connection, it could overtake that.
    const isPipelined = outgoing.socket === null;
    if (gathering === null || isPipelined || gathering.length === TOGETHER) {
      gathering = [];
      setImmediate(serveAll, gathering);
    }
    gathering.push(outgoing);
  };
}

/** A request whose line or Host header is no URL never reaches the API. */
export function refuseMalformed(error: unknown): Response {
  const message = error instanceof Error ? error.message : String(error);
  return problemResponse(new QuorliteError('BAD_REQUEST', `the request is malformed: ${message}`));
}
