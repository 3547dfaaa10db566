/** When an export of the database may begin: not before what is asked to be in it is there. */
import { asQuorliteError } from '../../wire/error.ts';
import type { Callback, FreshRequest, NodeService } from '../contract.ts';

/** How fresh an export must be: as for reads. */
export type ExportRequest = FreshRequest;

/** An export that is open; whoever has it closes it. */
export type OpenExport = ReturnType<NodeService['openExport']>;

/**
 * Opens an export that a read of the same consistency could have come from. A node that has just started has applied
 * less than was acknowledged until a leader confirms it, and one that was cut off may have less for long. Returns how to
 * give up; nothing is open then.
 */
export function openFreshExport(
  service: Pick<NodeService, 'whenFresh' | 'openExport'>,
  request: ExportRequest & { readonly tables?: readonly string[] | undefined },
  done: Callback<OpenExport>,
): () => void {
  return service.whenFresh(request, (error) => {
    if (error) done(error, null);
    else open(() => service.openExport(request.tables), done);
  });
}

function open(pin: () => OpenExport, done: Callback<OpenExport>): void {
  let source: OpenExport;
  try {
    source = pin();
  } catch (error) {
    done(asQuorliteError(error, 'not-applied'), null);
    return;
  }
  done(null, source);
}
