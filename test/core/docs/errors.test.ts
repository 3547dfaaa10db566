/** The error reference describes every error code, with the status and retryability that the source gives it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ERROR_CODES, QuorliteError } from '../../../src/util/error.ts';
import { ROOT } from '../../support/source.ts';

const page = readFileSync(join(ROOT, 'docs/reference/errors.md'), 'utf8');
const sections = [...page.matchAll(/^### `(\w+)`\n([\s\S]*?)(?=^#|(?![\s\S]))/gm)];

test('every code has one section, in alphabetical order', () => {
  expect(sections.map(([, code]) => code)).toEqual([...ERROR_CODES].sort());
});

test.each(ERROR_CODES)('%s has its status, a cause, a remedy and its retryability', (code) => {
  const { status, retryable } = new QuorliteError(code, '');
  const text = sections.find(([, name]) => name === code)?.[2] ?? '';
  const fields = [...text.matchAll(/^- \*\*([\w ]+):\*\* (.+)/gm)];
  expect(Object.fromEntries(fields.map(([, name, value]) => [name, value]))).toEqual({
    'HTTP status': String(status),
    Cause: expect.any(String),
    Remedy: expect.any(String),
    Retry: expect.stringMatching(retryable ? /^Yes\./ : /^No\./),
  });
});
