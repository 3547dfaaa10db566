/**
 * Import state. The node first returns a plan from a dry run, and writes only after confirmation.
 */
import { type Signal, signal } from '@preact/signals';
import type { ImportProgress, ImportResult } from '../../../src/client/import-contract.ts';
import type { Problem } from '../logic/api-types.ts';
import { blocksIn } from '../logic/server-sent-events.ts';
import { refreshSchema } from './schema.ts';
import { call, problemIn, signedIn } from './session.ts';

/** Query parameters of the import route. Empty values are omitted. */
export type ImportChoices = { readonly [name: string]: string };

export interface ImportState {
  readonly file: File;
  readonly choices: ImportChoices;
  readonly dryRun: boolean;
  readonly progress?: ImportProgress;
  readonly result?: ImportResult;
  readonly error?: Problem;
}

/** Global, so that an import continues while other views are shown. */
export const importing: Signal<ImportState | null> = signal(null);

let running: AbortController | undefined;

signedIn.subscribe((yes) => {
  if (yes) return;
  cancelImport();
  running = undefined;
  importing.value = null;
});

export function cancelImport(): void {
  running?.abort();
}

/** Uploads the file, cancelling any previous upload. */
export async function sendImport(
  file: File,
  choices: ImportChoices,
  dryRun: boolean,
): Promise<void> {
  cancelImport();
  const controller = new AbortController();
  running = controller;
  let state: ImportState = { file, choices, dryRun };
  function show(update: Partial<ImportState>): void {
    state = { ...state, ...update };
    if (running === controller) importing.value = state;
  }
  show({});
  const given = Object.entries({ ...choices, name: file.name, dryRun: String(dryRun) });
  try {
    const response = await call(
      `v1/import?${new URLSearchParams(given.filter(([, text]) => text))}`,
      {
        method: 'POST',
        headers: { 'content-type': 'application/octet-stream', accept: 'application/x-ndjson' },
        body: file,
        signal: controller.signal,
      },
    );
    for await (const lines of blocksIn(response.body!, '\n')) {
      for (const line of lines) if (line !== '') show(JSON.parse(line));
    }
    if (!state.result && !state.error) throw new Error('the response was cut short');
  } catch (error) {
    show({ error: problemIn(error) });
  }
  if (!dryRun) await refreshSchema();
}
