/** Parses `s3://bucket/path?endpoint=…`, inferring scheme, region and addressing style. */

import { didYouMean } from '../../wire/did-you-mean.ts';
import { QuorliteError } from '../../wire/error.ts';

/** A path in a bucket. */
export interface S3Address {
  /** The parsed address, for messages: `s3://bucket/path at https://host (region …)`. */
  readonly label: string;
  /** URL of the bucket, without a trailing slash. */
  readonly url: string;
  /** Key prefix: '' or a path that ends in a slash. */
  readonly prefix: string;
  readonly region: string;
  readonly storageClass: string | null;
}

export type Variables = (name: string) => string | undefined;

const OPTIONS = ['endpoint', 'region', 'style', 'storageClass'];
const AUTO_REGION = /\.(r2\.cloudflarestorage\.com|tigris\.dev|storage\.dev|googleapis\.com)$/;
const NAMED_REGION =
  /(?:^|\.)(?:s3-)?([a-z][a-z\d-]{2,})\.(?:amazonaws\.com|backblazeb2\.com|wasabisys\.com|scw\.cloud|digitaloceanspaces\.com|your-objectstorage\.com|oraclecloud\.com)$/;

/** Defaults come from `AWS_ENDPOINT_URL` and `AWS_REGION`. Throws `CONFIG_INVALID`. */
export function parseS3Address(text: string, variables: Variables): S3Address {
  // Messages never echo the URL, because users put credentials in it.
  const [, bucket, path = '', query] =
    /^s3:\/\/(\w[\w.-]*)(\/[^?#]*)?(?:\?([^#]*))?$/.exec(text) ?? [];
  if (bucket === undefined) throw invalid('must be s3://BUCKET/PATH, without credentials');
  const names = path.split('/').filter((name) => name !== '');
  if (names.some((name) => /^\.\.?$|[\p{Cc}\p{Cs}]/u.test(name))) {
    throw invalid('has ".", ".." or a control character in its path');
  }
  const options = readOptions(query);
  const given =
    options.get('endpoint') ?? (variables('AWS_ENDPOINT_URL_S3') || variables('AWS_ENDPOINT_URL'));
  const own = given ? readEndpoint(given) : null;
  const region =
    options.get('region') ??
    (regionOf(own?.hostname ?? '') || variables('AWS_REGION') || 'us-east-1');
  if (!/^[\w-]+$/.test(region)) throw invalid('needs a region such as eu-central-1');
  const { protocol, host, pathname, origin } = own ?? new URL(`https://s3.${region}.amazonaws.com`);
  // The wildcard certificate does not cover a bucket name that contains a dot.
  const style = options.get('style') ?? (own !== null || bucket.includes('.') ? 'path' : 'host');
  if (style !== 'path' && style !== 'host') throw invalid('takes style=path or style=host');
  const base = pathname.replace(/\/+$/, '');
  return {
    label: `s3://${[bucket, ...names].join('/')} at ${origin}${base} (region ${region})`,
    url: style === 'path' ? `${origin}${base}/${bucket}` : `${protocol}//${bucket}.${host}${base}`,
    prefix: names.map((name) => `${name}/`).join(''),
    region,
    storageClass: options.get('storageClass'),
  };
}

function readOptions(query: string | undefined): URLSearchParams {
  const options = new URLSearchParams(query);
  options.forEach((value, name) => {
    if (!OPTIONS.includes(name))
      throw invalid(`has no option "${name}"${didYouMean(name, OPTIONS)}`);
    if (!/^[!-~]+$/.test(value)) throw invalid(`needs a value without spaces after ${name}=`);
  });
  return options;
}

function readEndpoint(text: string): URL {
  const whole = text.includes('://') ? text : `https://${text}`;
  if (/^https?:\/\/[^@?#]+$/.test(whole) && URL.canParse(whole)) return new URL(whole);
  throw invalid('needs an endpoint such as https://s3.example.com, without credentials');
}

function regionOf(host: string): string | undefined {
  return AUTO_REGION.test(host) ? 'auto' : NAMED_REGION.exec(host)?.[1];
}

function invalid(problem: string): QuorliteError {
  return new QuorliteError('CONFIG_INVALID', `the backup URL ${problem}`, {
    hint: 'for example s3://backups/shop?endpoint=https://s3.example.com&region=eu-1',
  });
}
