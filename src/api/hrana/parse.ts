import type { ApiContext } from '../context.ts';
import { LONG_BYTES } from '../json/body.ts';
import { parseLongJson } from '../json/long-bodies.ts';
import { parseJson } from '../json/parse.ts';
import { type Fields, fieldsOf } from './requests.ts';

/** Parses a long message in time slices. Throws `BAD_REQUEST`. */
export function parseMessage(api: ApiContext, bytes: Uint8Array): Fields | Promise<Fields> {
  const { maxNesting } = api.limits;
  if (bytes.length < LONG_BYTES) return fieldsOf(parseJson(bytes, maxNesting), 'the message');
  return parseLongJson(bytes, maxNesting, api).then((value) => fieldsOf(value, 'the message'));
}
