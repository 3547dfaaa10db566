/**
 * Backup store on S3 and compatible services. It uses plain `PUT`s (two concurrently, no multipart)
 * and one `DELETE` per object. It probes whether the service honours `If-None-Match`; if not, it
 * reads a key before creating it.
 */
import { QuorliteError } from '../../wire/error.ts';
import { collect, semaphore } from '../async-helpers.ts';
import type { BackupStore, Bytes } from './contract.ts';
import type { Variables } from './s3-address.ts';
import { type S3Credentials, type S3Options, type S3Request, S3Requests } from './s3-requests.ts';

const UPLOADS = 2;
const IF_ABSENT = { headers: { 'if-none-match': '*' }, expects: [412] };

/** Falls back to the `AWS_*` variables, and to no other source. Throws `CONFIG_INVALID`. */
export function findCredentials(
  given: { readonly [name in 'accessKeyId' | 'secretAccessKey']?: string | undefined },
  variables: Variables,
): S3Credentials {
  const accessKeyId = given.accessKeyId ?? variables('AWS_ACCESS_KEY_ID');
  const secretAccessKey = given.secretAccessKey ?? variables('AWS_SECRET_ACCESS_KEY');
  const sessionToken = given.accessKeyId ? undefined : variables('AWS_SESSION_TOKEN');
  if (!accessKeyId || !secretAccessKey) {
    throw new QuorliteError('CONFIG_INVALID', 'backups in S3 need an access key', {
      hint: 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or backup.accessKeyId and backup.secretAccessKey',
    });
  }
  if (/[^!-~]/.test(accessKeyId + (sessionToken ?? ''))) {
    const problem = 'the access key id or session token for S3 contains a space or a line break';
    throw new QuorliteError('CONFIG_INVALID', problem);
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

export class S3Store implements BackupStore {
  readonly label: string;
  readonly #prefix: string;
  readonly #requests: S3Requests;
  readonly #uploads = semaphore(UPLOADS);
  /** Whether the service supports conditional writes; null until probed. */
  #hasConditions: boolean | null = null;

  constructor(options: S3Options) {
    this.label = options.address.label;
    this.#prefix = options.address.prefix;
    this.#requests = new S3Requests(options);
  }

  async put(key: string, body: Bytes): Promise<void> {
    await this.#upload({ method: 'PUT', key, body });
  }

  async create(key: string, body: Bytes): Promise<boolean> {
    const plain = { method: 'PUT', key, body } as const;
    if (this.#hasConditions) return (await this.#upload({ ...plain, ...IF_ABSENT })) !== 412;
    if ((await this.get(key, 1)) !== null) return false;
    if (this.#hasConditions === null) {
      const trial = { ...plain, ...IF_ABSENT, expects: [400, 412, 501] };
      const status = await this.#upload(trial);
      // Some services ignore the header. Uploading the same bytes again detects that harmlessly.
      this.#hasConditions = (status < 300 ? await this.#upload(trial) : status) === 412;
      if (status < 300 || status === 412) return status < 300;
    }
    await this.#upload(plain);
    return true;
  }

  /**
   * The service verifies the signed SHA-256. A response without an ETag may not come from the
   * service, so the object is then read back.
   */
  async #upload(request: S3Request & { readonly key: string }): Promise<number> {
    const { status, headers } = await this.#uploads(() => this.#requests.send(request));
    if (status >= 300 || headers.has('etag')) return status;
    const stored = await this.get(request.key);
    if (stored?.length === request.body?.length) return status;
    throw this.#requests.failure(
      request,
      'the object was accepted but cannot be read back: check that the service is S3-compatible',
      false,
    );
  }

  async get(key: string, maxBytes?: number): Promise<Bytes | null> {
    const headers: Record<string, string> =
      maxBytes === undefined ? {} : { range: `bytes=0-${maxBytes - 1}` };
    const request = { method: 'GET', key, headers, expects: [404, 416] } as const;
    const { status, body } = await this.#requests.send(request);
    return status === 404 ? null : body.subarray(0, status === 416 ? 0 : maxBytes);
  }

  async *list(folder: string, after?: string): AsyncIterable<string> {
    const prefix = this.#prefix;
    const query = {
      prefix: `${prefix}${folder}/`,
      ...(after && { 'start-after': prefix + after }),
    };
    for await (const key of this.#listed(query, /<Key>([^<]*)</g)) {
      // Listed keys may be deleted later, and a URL resolves `..` to the parent folder.
      if (key.startsWith(`${folder}/`) && !key.split('/').includes('..')) yield key;
    }
  }

  folders(): Promise<string[]> {
    const query = { prefix: this.#prefix, delimiter: '/' };
    return collect(this.#listed(query, /<CommonPrefixes>\s*<Prefix>([^<]*)\/</g));
  }

  async *#listed(query: { [name: string]: string }, element: RegExp): AsyncGenerator<string> {
    // The user's prefix may be escaped in any way, so strip it by depth. The rest of a key needs no
    // escaping.
    const depth = this.#prefix.split('/').length - 1;
    const tokens = new Set<string | undefined>([undefined]);
    let token: string | undefined;
    do {
      const page = token && { 'continuation-token': token.replaceAll('&amp;', '&') };
      const request = { method: 'GET', query: { 'list-type': '2', ...query, ...page } } as const;
      const xml = new TextDecoder().decode((await this.#requests.send(request)).body);
      if (!/<\/List\w+>\s*$/.test(xml)) {
        throw this.#requests.failure(
          request,
          'the response is not a listing: check that the service is S3-compatible',
          false,
        );
      }
      for (const [, key] of xml.matchAll(element)) yield key!.split('/').slice(depth).join('/');
      token = /<NextContinuationToken>([^<]+)</.exec(xml)?.[1];
      const hasMore = token !== undefined || xml.includes('<IsTruncated>true<');
      if (hasMore && tokens.has(token)) {
        const reason =
          'the response has no new continuation token: the service must support ListObjectsV2';
        throw this.#requests.failure(request, reason, false);
      }
      tokens.add(token);
    } while (token !== undefined);
  }

  async delete(key: string): Promise<void> {
    await this.#requests.send({ method: 'DELETE', key, expects: [404] });
  }
}
