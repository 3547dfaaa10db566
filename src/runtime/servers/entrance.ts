/** What a bound port answers before the node behind it is there, and after. */

import type { Api } from '../../api/app.ts';
import type { RequestEnvironment } from '../../api/context.ts';
import type { HranaOffer } from '../../api/hrana/offer.ts';
import type { Answer, ApiRequest } from '../../api/messages.ts';
import { problemResponse } from '../../api/problem.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { acceptLate } from '../../platform/late-link.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import type { Transport } from '../../transport/contract.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { Faces } from '../api-and-clients.ts';

const STARTING = 'the node is starting';

/**
 * Serves from the moment that the port is bound; says so until the node is there. Its faces are loaded when somebody comes: a
 * node that is embedded alone never needs them.
 */
export class Entrance implements Api {
  /** Null until the node has started. */
  #loadFaces: (() => Promise<Faces>) | null = null;
  #loading: Promise<Faces> | null = null;
  #faces: Faces | null = null;
  #transport: Transport | null = null;
  #isClosed = false;

  /** `loadFaces` is called again after it failed; `transport` is null where nobody is a peer. */
  open(loadFaces: () => Promise<Faces>, transport: Transport | null): void {
    this.#transport = transport;
    this.#loadFaces = loadFaces;
  }

  /** Loads the API unless it is loaded or loading. Call it only after `open`. */
  prepare(): Promise<Faces> {
    this.#loading ??= this.#loadFaces!().then(
      (faces) => {
        this.#faces = faces;
        if (this.#isClosed) faces.stream.close(() => {});
        return faces;
      },
      (error) => {
        this.#loading = null;
        throw error;
      },
    );
    return this.#loading;
  }

  fetch(request: Request, environment?: RequestEnvironment): Promise<Response> {
    return this.#ask(request, (app) => app.fetch(request, environment));
  }

  answer(request: ApiRequest, environment?: RequestEnvironment): Promise<Answer> {
    return this.#ask(request, (app) => app.answer(request, environment));
  }

  #ask<T>(request: ApiRequest, ask: (app: Api) => Promise<T>): Promise<T | Response> {
    if (this.#loadFaces === null) return Promise.resolve(starting(request));
    if (this.#faces !== null) return ask(this.#faces.app);
    return this.prepare().then(
      ({ app }) => ask(app),
      (error) => problemResponse(asQuorliteError(error, 'not-applied')),
    );
  }

  raft(link: Link, remote: string): LinkEvents {
    return this.#transport?.accept(link, remote) ?? refuse(link);
  }

  stream(link: Link, remote: string, offer?: HranaOffer): LinkEvents {
    if (this.#loadFaces === null) return refuse(link);
    const accept = ({ stream, hrana }: Faces): LinkEvents =>
      offer ? hrana.accept(link, offer) : stream.accept(link, remote);
    if (this.#faces !== null) return accept(this.#faces);
    const taker = this.prepare().then((faces) => () => accept(faces));
    return acceptLate(link, taker, offer && DEFAULT_LIMITS.maxBodyBytes);
  }

  /** Lets clients go as `StreamServer.close` does. */
  close(done: () => void): void {
    this.#isClosed = true;
    const faces = this.#faces;
    if (faces) faces.stream.close(() => void faces.hrana.close().then(done, done));
    else done();
  }
}

function starting(request: ApiRequest): Response {
  const { pathname } = new URL(request.url);
  // Whoever restarts what is not alive must let it start.
  if (pathname.endsWith('/livez')) return Response.json({ ok: true, reasons: [] });
  if (pathname.endsWith('/readyz')) {
    return Response.json({ ok: false, reasons: [STARTING] }, { status: 503 });
  }
  return problemResponse(new QuorliteError('NOT_READY', STARTING));
}

function refuse(link: Link): LinkEvents {
  link.close(STARTING);
  return { opened: () => {}, message: () => {}, closed: () => {} };
}
