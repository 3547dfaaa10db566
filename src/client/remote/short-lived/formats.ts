/**
 * Dates, and the whole numbers of the D1 and Prisma adapters, are encoded as the cluster's settings say. To save the request that
 * reads those, a call is encoded in every format that matters to it. It is sent in the default ones, and the node checks them.
 */
import { dateText } from '../../../util/date-text.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import { isWholeNumber } from '../../../wire/number-binding.ts';
import {
  type Formats,
  formatsOf,
  INTEGER_NUMBERS,
  ISO_DATES,
} from '../../../wire/stream/single-call.ts';
import { ANY_READ } from '../../dates.ts';
import type { CallLimits, Driver } from '../../driver.ts';

export interface Encodings {
  /** The formats on which the bytes depend. */
  readonly varying: Formats;
  /** Indexed by `formats & varying`. */
  readonly bytes: readonly Uint8Array[];
}

/** Encodes now, so that later changes by the caller have no effect. With `known` formats, there is one encoding. */
export function encodeInFormats(
  write: (out: ByteWriter) => void,
  known: Formats | null,
): Encodings {
  let varying = 0;
  function encode(formats: Formats): Uint8Array {
    const out = new ByteWriter();
    out.convert = (value) => {
      if (known === null) varying |= formatOf(value);
      return inFormats(value, formats);
    };
    write(out);
    return out.view();
  }
  const bytes = [encode(known ?? 0)];
  for (let formats = 1; formats <= varying; formats++)
    if ((formats & varying) === formats) bytes[formats] = encode(formats);
  return { varying, bytes };
}

/** An invalid Date is left for parameter validation to reject. */
function formatOf(value: unknown): Formats {
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 0 : ISO_DATES;
  return isWholeNumber(value) ? INTEGER_NUMBERS : 0;
}

/** The replacement of a parameter, or undefined if it is encoded correctly as it is. */
export function inFormats(value: unknown, formats: Formats): string | number | undefined {
  if (formatOf(value) === ISO_DATES)
    return dateText(value as Date, formats & ISO_DATES ? 'iso' : 'sqlite');
  return formats & INTEGER_NUMBERS && isWholeNumber(value) ? value.$real : undefined;
}

/** For a call that goes over a connection. Only a linearizable one waits for a node that is catching up. */
export async function readFormats(
  driver: Driver,
  isLinearizable: boolean,
  limits: () => CallLimits,
): Promise<Formats> {
  for (let mustBeReady = isLinearizable; ; mustBeReady = false) {
    const status = await driver.status(limits());
    const formats = formatsOf(status);
    if (formats !== null && !(mustBeReady && status.waiting)) return formats;
    await new Promise<void>((resolve, reject) => {
      driver.query(ANY_READ, limits(), (error) => (error ? reject(error) : resolve()));
    });
  }
}
