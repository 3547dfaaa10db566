/** Backup store on an R2 bucket that is bound to a Worker. */
import { QuorliteError } from '../../util/error.ts';
import { collect } from '../async-helpers.ts';
import type { BackupStore, Bytes } from './contract.ts';

/** One result page of `R2Bucket.list()`. */
interface Listing {
  /** The objects on this result page. */
  readonly objects: readonly { readonly key: string }[];
  /** The common key prefixes up to the delimiter. */
  readonly delimitedPrefixes: readonly string[];
  /** Whether more results follow. */
  readonly truncated: boolean;
  /** The cursor for the next result page. */
  readonly cursor?: string;
}

/** The part of Cloudflare's `R2Bucket` interface that backups use. */
export interface BackupBucket {
  /** Writes an object. Resolves to null if a precondition fails. */
  put(key: string, value: Uint8Array, options?: object): Promise<object | null>;
  /** Reads an object. Resolves to null if it does not exist. */
  get(key: string, options?: object): Promise<{ arrayBuffer(): Promise<ArrayBuffer> } | null>;
  /** Lists objects. */
  list(options?: object): Promise<Listing>;
  /** Deletes an object. */
  delete(key: string): Promise<void>;
}

/** A path in the bucket. The objects are the same as those accessed through `s3://`. */
export class R2Store implements BackupStore {
  readonly label: string;
  readonly #bucket: BackupBucket;
  readonly #prefix: string;
  readonly #signal: AbortSignal | undefined;

  constructor(bucket: BackupBucket, path: string, signal?: AbortSignal) {
    this.#prefix = `${path}/`.replace(/\/+/g, '/').replace(/^\//, '');
    this.label = `R2 /${this.#prefix}`;
    this.#bucket = bucket;
    this.#signal = signal;
  }

  async put(key: string, bytes: Bytes): Promise<void> {
    await this.#at(key, (path) => this.#bucket.put(path, bytes));
  }

  async create(key: string, bytes: Bytes): Promise<boolean> {
    const onlyIf = { etagDoesNotMatch: '*' };
    return (await this.#at(key, (path) => this.#bucket.put(path, bytes, { onlyIf }))) !== null;
  }

  get(key: string, length?: number): Promise<Bytes | null> {
    return this.#at(key, async (path) => {
      const object = await this.#bucket.get(path, length ? { range: { offset: 0, length } } : {});
      return object && new Uint8Array(await object.arrayBuffer());
    });
  }

  async *list(folder: string, after?: string): AsyncGenerator<string> {
    for await (const page of this.#pages(
      `${folder}/`,
      after ? { startAfter: this.#prefix + after } : {},
    )) {
      yield* page.objects.map(({ key }) => key.slice(this.#prefix.length));
    }
  }

  async folders(): Promise<string[]> {
    const pages = await collect(this.#pages('', { delimiter: '/' }));
    return pages
      .flatMap((page) => page.delimitedPrefixes)
      .map((path) => path.slice(this.#prefix.length, -1));
  }

  async *#pages(folder: string, options: object): AsyncGenerator<Listing> {
    let page: Listing | undefined;
    do {
      const cursor = page?.cursor;
      page = await this.#at(folder, (prefix) => this.#bucket.list({ ...options, prefix, cursor }));
      yield page;
    } while (page.truncated);
  }

  delete(key: string): Promise<void> {
    return this.#at(key, (path) => this.#bucket.delete(path));
  }

  async #at<T>(key: string, work: (path: string) => Promise<T>): Promise<T> {
    this.#signal?.throwIfAborted();
    try {
      return await work(this.#prefix + key);
    } catch (cause) {
      const message = `${this.label}${key}: ${(cause as Error).message}`;
      throw new QuorliteError('STORAGE_FAILED', message, { retryable: true, cause });
    }
  }
}
