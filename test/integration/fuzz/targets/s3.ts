/** Fuzz target for S3 listings. `fetch` is stubbed, so no request is sent. */
import assert from 'node:assert/strict';
import { collect } from '../../../../src/backup/async-helpers.ts';
import { S3Store } from '../../../../src/backup/stores/s3.ts';
import * as any from '../../../support/generated-values.ts';
import type { Target } from '../harness/target.ts';

const ADDRESS = {
  label: 'the bucket',
  url: 'http://localhost/bucket',
  prefix: 'a&b/',
  region: 'here',
  uploadHeaders: {},
};
const CREDENTIALS = { accessKeyId: 'id', secretAccessKey: 'secret' };
const WORDS = ['<Key>', '</Key>', '<Prefix>', '&amp;', '&#x2F;', '../', '<NextContinuationToken>'];
const TRUNCATED = '<IsTruncated>true</IsTruncated>';

function pageOf(names: readonly string[], areFolders: boolean, next: number | null): string {
  const items = names.map((name) =>
    areFolders
      ? `<CommonPrefixes><Prefix>a&amp;b/${name}/</Prefix></CommonPrefixes>`
      : `<Contents><Key>a&amp;b/${name}</Key></Contents>`,
  );
  const more = `${TRUNCATED}<NextContinuationToken>${next}</NextContinuationToken>`;
  return `<ListBucketResult>${next === null ? '' : more}${items.join('')}</ListBucketResult>`;
}

/**
 * A listing terminates, reads its last page, and returns no key outside its prefix, because listed
 * keys may be deleted.
 */
const listing: Target = {
  name: 'backup/s3-listing',
  trials: 500,
  refusals: ['STORAGE_FAILED'],
  open: () => async (trial) => {
    const { random } = trial;
    const areFolders = random.chance(0.3);
    const nameOf = (page: number, at: number): string => `${areFolders ? '' : 'log/'}${page}${at}`;
    const names = any.some(
      random,
      3,
      (_, page) => any.some(random, 3, (_, at) => nameOf(page, at)),
      1,
    );
    const pages = names.map((some, at) =>
      pageOf(some, areFolders, at + 1 < names.length ? at + 1 : null),
    );
    const changed = random.below(pages.length);
    pages[changed] = trial.text(pages[changed]!, WORDS);
    const served: string[] = [];
    const { fetch } = globalThis;
    // Model a service that ignores an unknown continuation token.
    globalThis.fetch = async (url) => {
      const token = new URL(`${url}`).searchParams.get('continuation-token');
      served.push(pages[Number(token)] ?? pages[0]!);
      return new Response(served.length > 99 ? pageOf([], false, null) : served.at(-1));
    };
    try {
      const store = new S3Store({ address: ADDRESS, credentials: CREDENTIALS, patienceMs: 0 });
      const found = await (areFolders ? store.folders() : collect(store.list('log')));
      assert(served.length <= 99, 'the listing goes round in circles');
      assert(!served.at(-1)!.includes(TRUNCATED), 'a part was taken for the whole');
      for (const key of areFolders ? [] : found) {
        const path = key.split('/').map(encodeURIComponent).join('/');
        assert.match(new URL(`http://localhost/${path}`).pathname, /^\/log\//);
      }
      if (trial.isIntact) assert.deepEqual(found, names.flat());
    } finally {
      globalThis.fetch = fetch;
    }
  },
};

export const S3: readonly Target[] = [listing];
