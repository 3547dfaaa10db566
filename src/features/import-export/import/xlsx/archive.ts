/** Streams the XML files of a zip archive, within limits that stop zip bombs. */
import { getBOMEncoding } from '@exodus/bytes/encoding-browser.js';
import { type FileEntry, Reader, ZipReader } from '@zip.js/zip.js/lib/zip-core-custom.js';
import { SaxesParser } from 'saxes';
import type { ImportFile } from '../../../../client/import-contract.ts';
import { lacksWorkerFlag } from '../../../../util/byte-stream.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';

const MIB = 1024 * 1024;
const ENTRIES_MAX = 10_000;
/** The central directory is read in one piece. */
const READ_BYTES_MAX = 16 * MIB;
/** Worksheets compress by a factor of 5 to 30. Small entries are exempt. */
const EXPANSION = { factor: 200, exemptBytes: 16 * MIB } as const;
/** The XML parser holds one tag or text in memory, and the names of the open elements. */
const TOKEN_CHARACTERS_MAX = 4 * MIB;
const DEPTH_MAX = 64;
const SLICE_BYTES = 65_536;

/** The attributes of an element. */
export type Attributes = { readonly [name: string]: string | undefined };

/** Receives the events of an XML file. Element names have no namespace prefix. */
export interface XmlHandler {
  open(name: string, attributes: Attributes): void;
  text?(text: string): void;
  close?(name: string): void;
}

class FileReader extends Reader<ImportFile> {
  readonly #file: ImportFile;

  constructor(file: ImportFile) {
    super(file);
    this.#file = file;
    this.size = file.size;
  }

  override async readUint8Array(offset: number, length: number): Promise<Uint8Array> {
    if (length > READ_BYTES_MAX) throw tooLarge(this.#file, 'its zip directory is too large');
    // A copy, because the library reads the whole underlying buffer in places.
    return new Uint8Array(await this.#file.read(offset, length));
  }
}

/** An open zip archive. Its methods throw `BAD_REQUEST`. */
export class Archive {
  readonly file: ImportFile;
  readonly #yieldIfDue: () => Promise<void>;
  /** By normalized path. */
  readonly #entries = new Map<string, FileEntry>();

  /** `yieldIfDue` is awaited between slices of XML. */
  static async open(file: ImportFile, yieldIfDue: () => Promise<void>): Promise<Archive> {
    if (lacksWorkerFlag('transformstream_enable_standard_constructor')) {
      throw new QuorliteError(
        'NOT_SUPPORTED',
        'a Worker needs a compatibility_date of 2022-11-30 or later to read a workbook',
        { hint: 'use quorlite import, which reads the file on your machine' },
      );
    }
    const archive = new Archive(file, yieldIfDue);
    const reader = new ZipReader(new FileReader(file), { useWebWorkers: false });
    let count = 0;
    try {
      for await (const entry of reader.getEntriesGenerator()) {
        if (++count > ENTRIES_MAX)
          throw tooLarge(file, `it is a zip archive with more than ${ENTRIES_MAX} files`);
        if (!entry.directory) archive.#entries.set(normalizedPath(entry.filename), entry);
      }
    } catch (error) {
      throw damaged(file, error);
    }
    return archive;
  }

  private constructor(file: ImportFile, yieldIfDue: () => Promise<void>) {
    this.file = file;
    this.#yieldIfDue = yieldIfDue;
  }

  /** The paths of all files. */
  get paths(): string[] {
    return [...this.#entries.values()].map(({ filename }) => filename);
  }

  has(path: string): boolean {
    return this.#entries.has(normalizedPath(path));
  }

  /** Parses a file whose content the handler keeps, and which therefore has a size limit. */
  async parse(path: string, bytesMax: number, handler: XmlHandler): Promise<void> {
    if (this.#entry(path).uncompressedSize > bytesMax)
      throw tooLarge(this.file, `${path} has more than ${bytesMax / MIB} MiB`);
    for await (const _ of this.stream(path, handler));
  }

  /** Parses a file, and yields after each slice of it. */
  async *stream(path: string, handler: XmlHandler): AsyncGenerator<void> {
    const parser = new SaxesParser({ position: false });
    let depth = 0;
    let pending = 0;
    parser.on('opentag', ({ name, attributes }) => {
      if (++depth > DEPTH_MAX) throw tooLarge(this.file, `${path} is nested too deeply`);
      pending = 0;
      handler.open(localName(name), attributes as Attributes);
    });
    parser.on('closetag', ({ name }) => {
      depth--;
      handler.close?.(localName(name));
    });
    parser.on('text', (text) => handler.text?.(text));
    parser.on('cdata', (text) => handler.text?.(text));
    let decoder: TextDecoder | undefined;
    try {
      for await (const chunk of this.#inflate(path)) {
        for (let at = 0; at < chunk.length; at += SLICE_BYTES) {
          decoder ??= new TextDecoder(encodingOf(chunk), { fatal: true });
          const text = decoder.decode(chunk.subarray(at, at + SLICE_BYTES), { stream: true });
          pending += text.length;
          if (pending > TOKEN_CHARACTERS_MAX)
            throw tooLarge(
              this.file,
              `${path} has an element of more than ${TOKEN_CHARACTERS_MAX} characters`,
            );
          parser.write(text);
          yield;
          await this.#yieldIfDue();
        }
      }
      parser.close();
    } catch (error) {
      throw damaged(this.file, error);
    }
  }

  #entry(path: string): FileEntry {
    const entry = this.#entries.get(normalizedPath(path));
    if (entry === undefined) throw damaged(this.file, new Error(`${path} is missing`));
    return entry;
  }

  async *#inflate(path: string): AsyncGenerator<Uint8Array> {
    const entry = this.#entry(path);
    const compressed = Math.min(entry.compressedSize, this.file.size);
    if (entry.uncompressedSize > Math.max(EXPANSION.exemptBytes, EXPANSION.factor * compressed))
      throw tooLarge(
        this.file,
        `${path} expands to more than ${EXPANSION.factor} times its compressed size`,
      );
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const reader = readable.getReader();
    let failure: unknown;
    const finished = entry.getData(writable, { checkCrc32: true }).catch((error: unknown) => {
      failure = error;
      // The stream is still open if the error came before the first byte.
      return reader.cancel().catch(() => {});
    });
    try {
      let size = 0;
      for (let next = await reader.read(); !next.done; next = await reader.read()) {
        size += next.value.length;
        if (size > entry.uncompressedSize) throw new Error(`${path} exceeds its declared size`);
        yield next.value;
      }
      await finished;
      if (failure !== undefined) throw failure;
    } finally {
      await reader.cancel().catch(() => {});
    }
  }
}

/** The error for a workbook that exceeds a limit. */
export function tooLarge(file: ImportFile, why: string): QuorliteError {
  return badRequest(
    `${file.name} exceeds the limits for a workbook: ${why}`,
    'save the sheet as CSV, which may have any size',
  );
}

/** The error for a malformed archive or workbook. A `QuorliteError` is returned unchanged. */
export function damaged(file: ImportFile, cause: unknown): QuorliteError {
  if (cause instanceof QuorliteError) return cause;
  const why = (cause as Error | undefined)?.message?.slice(0, 120) || 'invalid data';
  return new QuorliteError(
    'BAD_REQUEST',
    `${file.name} is not a readable Excel workbook or zip archive: ${why}`,
    { hint: 'the file may be truncated; save it again as .xlsx or CSV', cause },
  );
}

/** The names of parts ignore case, and programs write them with backslashes, `.`, `..` and percent-encoding. */
export function normalizedPath(path: string): string {
  const segments: string[] = [];
  for (const segment of percentDecoded(path).toLowerCase().split(/[\\/]/)) {
    if (segment === '..') segments.pop();
    else if (segment !== '' && segment !== '.') segments.push(segment);
  }
  return segments.join('/');
}

function percentDecoded(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

/** A part is UTF-8 or UTF-16. Without a byte-order mark, its first character is ASCII. */
function encodingOf(start: Uint8Array): string {
  if (start[0] === 0) return 'utf-16be';
  return start[1] === 0 ? 'utf-16le' : (getBOMEncoding(start) ?? 'utf-8');
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1);
}
