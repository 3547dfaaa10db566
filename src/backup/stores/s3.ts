/**
 * Backup store on S3 and compatible services. It uses plain `PUT`s (two concurrently, no multipart)
 * and one `DELETE` per object. It probes whether the service honours `If-None-Match`; if not, it
 * reads a key before creating it.
 */
import { collect, semaphore } from '../async-helpers.ts';
import type { BackupStore, Bytes, Warn } from './contract.ts';
import type { S3Address } from './s3-address.ts';
import { checkBucket } from './s3-bucket.ts';
import { type S3Options, type S3Request, S3Requests } from './s3-requests.ts';

const UPLOADS = 2;
const IF_ABSENT = { headers: { 'if-none-match': '*' }, expects: [412] };

export class S3Store implements BackupStore {
  readonly label: string;
  readonly detectsStalls = true;
  readonly #address: S3Address;
  readonly #warn: Warn;
  readonly #requests: S3Requests;
  readonly #uploads = semaphore(UPLOADS);
  /** Whether the service supports conditional writes; null until probed. */
  #hasConditions: boolean | null;
  #sawVersion = false;

  constructor(options: S3Options & { readonly warn?: Warn | undefined }) {
    this.label = options.address.label;
    this.#address = options.address;
    this.#warn = options.warn ?? (() => {});
    this.#requests = new S3Requests(options);
    this.#hasConditions = options.address.conditionalWrites === false ? false : null;
  }

  checkSettings(): Promise<void> {
    return checkBucket(this.#requests, this.#address, this.#sawVersion, this.#warn);
  }

  async put(key: string, body: Bytes): Promise<void> {
    await this.#upload({ method: 'PUT', key, body });
  }

  async create(key: string, body: Bytes): Promise<boolean> {
    const plain = { method: 'PUT', key, body } as const;
    if (this.#hasConditions) return (await this.#upload({ ...plain, ...IF_ABSENT })) !== 412;
    if ((await this.get(key, 1)) !== null) return false;
    if (this.#hasConditions === null) return this.#probe(plain);
    await this.#upload(plain);
    return true;
  }

  /** Like `create`, and finds out whether the service has conditional writes. */
  async #probe(plain: S3Request & { readonly key: string }): Promise<boolean> {
    const trial = { ...plain, ...IF_ABSENT, isProbe: true };
    const first = await this.#upload(trial);
    // Some services ignore the header. Uploading the same bytes again detects that harmlessly.
    const status = first < 300 ? await this.#upload(trial) : first;
    // If this fails too, the service objected to something else, and the next call probes again.
    if (first >= 300 && first !== 412) await this.#upload(plain);
    this.#hasConditions = status === 412;
    if (!this.#hasConditions) {
      this.#warn(
        `the storage service ${status < 300 ? 'ignores' : 'rejects'} conditional writes (If-None-Match), so a delayed upload of a former leader can replace a log object`,
        'the leader detects that and starts a new backup; add conditionalWrites=false to the backup URL to accept this',
      );
    }
    return first !== 412;
  }

  /**
   * The service verifies the signed SHA-256. A response without an ETag may not come from the
   * service, so the object is then read back.
   */
  async #upload(request: S3Request & { readonly key: string }): Promise<number> {
    const { status, headers } = await this.#uploads(() => this.#requests.send(request));
    this.#sawVersion ||= (headers.get('x-amz-version-id') ?? 'null') !== 'null';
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
    const { prefix } = this.#address;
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
    const query = { prefix: this.#address.prefix, delimiter: '/' };
    return collect(this.#listed(query, /<CommonPrefixes>\s*<Prefix>([^<]*)\/</g));
  }

  async *#listed(query: { [name: string]: string }, element: RegExp): AsyncGenerator<string> {
    // The user's prefix may be escaped in any way, so strip it by depth. The rest of a key needs no
    // escaping.
    const depth = this.#address.prefix.split('/').length - 1;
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
