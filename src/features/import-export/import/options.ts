/** Validates import options. An ignored option would silently load wrong rows. */

import type { ImportFormat, ImportOptions } from '../../../client/import-contract.ts';
import { didYouMean } from '../../../util/did-you-mean.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import { FORMAT_OPTIONS, OPTION_SPECS, type OptionSpec, ROW_OPTIONS } from './option-specs.ts';

/** The options that have no string form, with their `typeof`. */
const OTHERS: { readonly [name: string]: string } = {
  name: 'string',
  wal: 'object',
  tableFiles: 'object',
  signal: 'object',
  timeoutMs: 'number',
  onPlan: 'function',
  onProgress: 'function',
};

/** Throws `BAD_REQUEST`. */
export function checkOptions(options: ImportOptions): void {
  if (typeof options !== 'object' || options === null)
    throw badRequest('the import options must be an object');
  const known = Object.keys({ ...OPTION_SPECS, ...OTHERS });
  for (const [name, value] of Object.entries(options)) {
    if (!known.includes(name))
      throw badRequest(`import has no option '${name}'${didYouMean(name, known)}`);
    if (
      value === undefined ||
      (value !== null && typeof value === (name === 'types' ? 'object' : OTHERS[name]))
    )
      continue;
    const wanted =
      name in OTHERS ? `of type ${OTHERS[name]}` : wantedFor(OPTION_SPECS[name]!, value);
    if (wanted !== null) throw badRequest(`\`${name}\` must be ${wanted}`);
  }
}

/** An option does not apply to the input. The command line reports it as a usage error. */
export class MisplacedOptionError extends QuorliteError {
  constructor(message: string, hint?: string) {
    super('BAD_REQUEST', message, { hint });
  }
}

/** The first given option that does not apply to this format. */
export function misplacedOption(options: ImportOptions, format: ImportFormat): string | undefined {
  return Object.keys(ROW_OPTIONS).find(
    (name) =>
      options[name as keyof ImportOptions] !== undefined && !FORMAT_OPTIONS[format].includes(name),
  );
}

/** Describes the expected value; null if `value` is valid. */
function wantedFor({ kind }: OptionSpec, value: unknown): string | null {
  switch (kind) {
    case 'text':
      return typeof value === 'string' ? null : 'a string';
    case 'names':
      return Array.isArray(value) && value.every((one) => typeof one === 'string')
        ? null
        : 'a list of names';
    case 'count':
      return Number.isSafeInteger(value) && (value as number) >= 0 ? null : 'a whole number';
    case 'switch':
      return typeof value === 'boolean' ? null : 'true or false';
    default:
      return kind.includes(value as string) ? null : `one of ${kind.join(' ')}`;
  }
}
