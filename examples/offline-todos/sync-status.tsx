import type { RejectedWrite, Sync } from 'quorlite/browser';
import { useSyncStatus } from 'quorlite/react';
import { useEffect, useState } from 'react';

/** An error's message says what is wrong, and its hint what to do. */
export function describe({ message, hint }: { message: string; hint?: string | undefined }) {
  return hint ? `${message} (${hint})` : message;
}

function Transfer({ name, progress }: { name: string; progress: number | null }) {
  if (progress === null) return null;
  return (
    <p>
      {name} <progress aria-label={name} value={progress} /> {Math.round(100 * progress)}%
    </p>
  );
}

export function SyncStatus({ sync }: { sync: Sync }) {
  const status = useSyncStatus();
  const [rejected, setRejected] = useState<RejectedWrite[]>([]);
  // Rejected writes stay in the outbox until any tab dismisses them.
  useEffect(() => {
    if (status.rejected === 0) setRejected([]);
    else sync.rejected().then(setRejected);
  }, [sync, status]);

  return (
    <footer>
      <p role="status">
        {status.online ? 'Online' : 'Offline'}, {status.pending} waiting to sync
        {status.rejected > 0 && `, ${status.rejected} not saved`}
      </p>
      {status.lastError && <small>{describe(status.lastError)}</small>}
      <Transfer name="Downloading" progress={status.downloadProgress} />
      <Transfer name="Uploading" progress={status.uploadProgress} />
      {status.slowLink && <p>The connection is slow.</p>}
      {!status.online && status.pending > 0 && !status.persistent && (
        <p>Connect soon: this browser may delete changes that are not synced.</p>
      )}
      {status.held && (
        <p role="alert">
          Sync is on hold: {status.held}
          <input type="button" value="Send anyway" onClick={() => sync.resume()} />
          <input type="button" value="Discard" onClick={() => sync.discard()} />
        </p>
      )}
      {rejected.map(({ id, statements, error }) => (
        <p key={id} role="alert">
          Not saved: {describe(error)} <code>{JSON.stringify(statements[0].params)}</code>
          <input type="button" value="Dismiss" onClick={() => sync.dismiss(id)} />
        </p>
      ))}
    </footer>
  );
}
