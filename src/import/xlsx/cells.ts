/** Converts the content of worksheet cells. Excel stores dates as numbers, and only the cell's format tells them apart. */
import type { ImportFile } from '../contract.ts';
import type { Field } from '../csv/records.ts';
import { tooLarge } from './archive.ts';

/** Excel allows 32,767 characters; other programs allow more. */
const CELL_CHARACTERS_MAX = 1024 * 1024;
const DAY_MS = 86_400_000;
/** Day numbers of 1970-01-01 and 10000-01-01 in the 1900 date system, and the offset of the 1904 system. */
const DAYS = { unixEpoch: 25_569, end: 2_958_466, from1904: 1462 } as const;

/** The meaning of a numeric cell. A number is a zero-padded width, as for postal codes. */
export type NumberFormat = 'number' | 'date' | 'datetime' | 'time' | 'duration' | number;

/** Classifies a format by its code, or by its id if it is built in. */
export function numberFormatOf(id: number, code?: string): NumberFormat {
  if (code === undefined) {
    if (id === 22) return 'datetime';
    if (id === 46) return 'duration';
    if ([18, 19, 20, 21, 32, 33, 45, 47].includes(id)) return 'time';
    // From 27 on these are the date formats of East Asian locales.
    const isDate = (id >= 14 && id <= 17) || (id >= 27 && id <= 36) || (id >= 50 && id <= 58);
    return isDate ? 'date' : 'number';
  }
  if (/^0{2,20}$/.test(code)) return code.length;
  // Excel allows 255 characters.
  const unquoted = code.slice(0, 255).replace(/"[^"]*"|[\\_*]./g, '');
  if (/\[(?:h+|m+|s+)\]/i.test(unquoted)) return 'duration';
  const letters = unquoted.replace(/\[[^\]]*\]|General|AM\/PM/gi, '');
  const hasTime = /[hs]/i.test(letters);
  if (/[dy]/i.test(letters)) return hasTime ? 'datetime' : 'date';
  if (hasTime) return 'time';
  return /m/i.test(letters) ? 'date' : 'number';
}

/** The field for a numeric cell. Dates and times become text in the format of SQLite's date functions. */
export function numberField(stored: string, format: NumberFormat, uses1904: boolean): Field {
  const value = Number(stored);
  if (!Number.isFinite(value)) return { quoted: stored };
  if (typeof format === 'number') {
    if (/^\d+$/.test(stored)) return { quoted: stored.padStart(format, '0') };
  } else if (
    format !== 'number' &&
    value >= 0 &&
    value < DAYS.end - DAYS.from1904 * Number(uses1904)
  ) {
    return { quoted: timeText(value, format, uses1904) };
  }
  if (/^-?[1-9]\d{0,17}$/.test(stored)) return stored;
  return Math.abs(value) < 2 ** 53 ? String(value) : value.toExponential();
}

function timeText(days: number, format: NumberFormat, uses1904: boolean): string {
  const ms = Math.round(days * DAY_MS);
  const time = new Date(ms % DAY_MS).toISOString().slice(11, 23).replace('.000', '');
  if (format === 'duration' || (format === 'time' && ms < DAY_MS))
    return String(Math.floor(ms / 3_600_000)).padStart(2, '0') + time.slice(2);
  // The 1900 system counts a 29 February 1900, which did not exist.
  const offset = uses1904 ? DAYS.from1904 : Number(days < 60);
  const date = new Date(ms + (offset - DAYS.unixEpoch) * DAY_MS).toISOString().slice(0, 10);
  return format === 'date' && ms % DAY_MS === 0 ? date : `${date} ${time}`;
}

/** Collects the text of a cell or shared string from its `t` and `v` elements, without phonetic guides. */
export class CellText {
  readonly #file: ImportFile;
  #text = '';
  #isInValue = false;
  #isPhonetic = false;

  constructor(file: ImportFile) {
    this.#file = file;
  }

  open(element: string): void {
    if (element === 'rPh') this.#isPhonetic = true;
    this.#isInValue = (element === 't' || element === 'v') && !this.#isPhonetic;
  }

  add(text: string): void {
    if (this.#isInValue) this.#text += text;
    if (this.#text.length > CELL_CHARACTERS_MAX)
      throw tooLarge(this.#file, `a cell has more than ${CELL_CHARACTERS_MAX} characters`);
  }

  close(element: string): void {
    if (element === 'rPh') this.#isPhonetic = false;
    this.#isInValue = false;
  }

  /** Returns the text, and starts the next one. Characters that XML cannot hold are stored as `_x000D_`. */
  take(): string {
    const text = this.#text;
    this.#text = '';
    if (!text.includes('_x')) return text;
    return text
      .replace(/_x([\dA-Fa-f]{4})_/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)))
      .toWellFormed();
  }
}
