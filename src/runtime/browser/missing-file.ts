/** What is said (`NOT_READY`) when a file of a page's node cannot be loaded. */
import { QuorliteError } from '../../wire/error.ts';

/** What `files` gives. Rejects with `NOT_READY` when loading them fails. */
export async function loaded<T>(files: Promise<T>): Promise<T> {
  try {
    return await files;
  } catch (error) {
    if (error instanceof QuorliteError) throw error;
    const reason = error instanceof Error ? error.message : String(error);
    throw new QuorliteError('NOT_READY', `a file of the node could not be loaded: ${reason}`, {
      hint: 'check the network and that the server still has the file, then reload the page',
      cause: error,
    });
  }
}
