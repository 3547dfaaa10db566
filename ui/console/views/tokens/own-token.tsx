/** The header button that shows the current token's name and rights. */
import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Icon } from '../../../icons.tsx';
import { Dialog } from '../../../kit/dialog.tsx';
import { boundsOf, dateOf } from '../../logic/grant-labels.ts';
import { holder } from '../../state/session.ts';

export function OwnToken(): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  const own = holder.value;
  if (own === null || own.kind === 'open') return null;
  const name = own.kind === 'secret' ? 'secretApi' : own.name;
  const facts = [
    ['Name', name],
    ['Rights', own.rights.join(', ')],
    ...boundsOf(own),
    ['Expires', dateOf(own.expiresAt)],
  ];
  return (
    <>
      <button
        type="button"
        class="button"
        aria-label={`Signed in as ${name}`}
        onClick={() => setOpen(true)}
      >
        <Icon name="key" /> <span class="roomy own-name">{name}</span>
      </button>
      {isOpen && (
        <Dialog title="Your token" close={() => setOpen(false)}>
          <dl class="fact-list">
            {facts.map(([label, words]) => (
              <Fragment key={label}>
                <dt>{label}</dt>
                <dd>{words}</dd>
              </Fragment>
            ))}
          </dl>
          <p class="soft">The console shows only the views and actions that this token allows.</p>
        </Dialog>
      )}
    </>
  );
}
