/** Which files can be downloaded from the console, and how: texts, exports and backups. */
import { type Signal, signal } from '@preact/signals';
import type { Problem } from '../logic/api-types.ts';
import { call, problemIn } from './session.ts';

/** Offers a text as a file. */
export function saveText(name: string, type: string, text: string): void {
  saveBlob(name, new Blob([text], { type }));
}

function saveBlob(name: string, blob: Blob): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(blob);
  link.download = name;
  link.click();
  // The download has its own hold on the content by then.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** How far a download is. */
export interface DownloadProgress {
  readonly received: number;
  /** 0 where it is not known. */
  readonly total: number;
  readonly cancel: () => void;
}

/** Downloads of one kind, one at a time. */
export class Download {
  /** The one that runs; null when none does. */
  readonly going: Signal<DownloadProgress | null> = signal(null);
  /** What became of the last one. */
  readonly done: Signal<{ readonly name: string; readonly bytes: number } | null> = signal(null);
  /** Why it failed; null. */
  readonly problem: Signal<Problem | null> = signal(null);
}

interface FilePicker {
  showSaveFilePicker?(options: {
    suggestedName: string;
  }): Promise<{ readonly name: string; createWritable(): Promise<WritableStream<Uint8Array>> }>;
}

/**
 * Downloads what a route answers. Where the browser lets a page write to a file it goes there piece by piece; elsewhere it is
 * held as a whole first, since a link could not carry the token.
 */
export async function download(
  path: string,
  suggested: string,
  { going, done, problem }: Download,
): Promise<void> {
  if (going.peek() !== null) return;
  done.value = null;
  problem.value = null;
  const controller = new AbortController();
  try {
    const picker = (globalThis as FilePicker).showSaveFilePicker;
    const file = await picker?.call(globalThis, { suggestedName: suggested });
    going.value = { received: 0, total: 0, cancel: () => controller.abort() };
    const response = await call(path, { signal: controller.signal });
    const total = Number(response.headers.get('content-length') ?? 0);
    const given = /filename="(.+)"/.exec(response.headers.get('content-disposition') ?? '')?.[1];
    const name = file?.name ?? given ?? suggested;
    let received = 0;
    const counting = new TransformStream<Uint8Array, Uint8Array>({
      transform(chunk, out) {
        received += chunk.length;
        going.value = { received, total, cancel: () => controller.abort() };
        out.enqueue(chunk);
      },
    });
    const body = response.body!.pipeThrough(counting);
    if (file !== undefined) await body.pipeTo(await file.createWritable());
    else saveBlob(name, await new Response(body).blob());
    done.value = { name, bytes: received };
  } catch (error) {
    const aborted = error instanceof DOMException && error.name === 'AbortError';
    if (!aborted) problem.value = problemIn(error);
  } finally {
    going.value = null;
  }
}
