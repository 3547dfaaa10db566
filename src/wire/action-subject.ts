/** Binds a user's write to the subject that the receiving node has authenticated. */

import { QuorliteError } from '../util/error.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { Op } from './operation.ts';
import { UPLOAD_HEAD, UPLOADED_WRITES } from './upload.ts';

/**
 * Replaces the subject of an `action`, or turns an `upload` of actions into a `userUpload`. Throws `FORBIDDEN` for anything
 * else. The caller checks the cluster and the user in the head of an upload.
 */
export function bindSubject(operation: Uint8Array, subject: string): Uint8Array {
  // UTF-8 would give two subjects with lone surrogates the same bytes.
  if (subject === '' || !subject.isWellFormed())
    throw new QuorliteError('FORBIDDEN', 'an action needs a JWT with a valid subject (sub)');
  const input = new ByteReader(operation);
  const isAction = input.u8() === Op.action;
  if (isAction) input.skip(input.uint());
  else if (!isUploadOfActions(operation))
    throw new QuorliteError('FORBIDDEN', 'a user can only call actions; nothing was applied');
  const out = new ByteWriter(operation.length + 3 * subject.length + 8);
  out.u8(isAction ? Op.action : Op.userUpload);
  out.text(subject);
  out.raw(operation.subarray(input.at));
  return out.view();
}

/** The names of the actions that an `action` or `upload` calls. */
export function actionsCalledBy(operation: Uint8Array): string[] {
  const input = new ByteReader(operation, 1);
  if (operation[0] === Op.action) return [nameOf(operation)];
  UPLOAD_HEAD.read(input);
  return UPLOADED_WRITES.read(input)
    .filter(({ isRejected, body }) => !isRejected && body[0] === Op.action)
    .map(({ body }) => nameOf(body));
}

function nameOf(action: Uint8Array): string {
  const input = new ByteReader(action, 1);
  input.skip(input.uint());
  return input.text();
}

function isUploadOfActions(operation: Uint8Array): boolean {
  if (operation[0] !== Op.upload) return false;
  const input = new ByteReader(operation, 1);
  UPLOAD_HEAD.read(input);
  return UPLOADED_WRITES.read(input).every(
    ({ isRejected, body }) => isRejected || body[0] === Op.action,
  );
}
