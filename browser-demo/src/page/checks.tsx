import type { JSX } from 'preact';
import { Icon } from '../../../ui/icons.tsx';
import { SourceBadge } from './source-badge.tsx';
import { SOURCES } from './sources.ts';
import { checks } from './store.ts';

/** The status line of the invariant checks. */
export function Checks(): JSX.Element {
  return (
    <section class="checks" aria-label="Invariants, checked at every step">
      <ul>
        {checks.value.map(({ name, broken, detail }) => (
          <li key={name} class={broken === '' ? '' : 'broken'} title={broken || detail}>
            <Icon name={broken === '' ? 'check' : 'cross'} />
            <span>
              {name}
              {broken !== '' && `: ${broken}`}
            </span>{' '}
            <span class="soft mono check-detail">{broken === '' ? detail : ''}</span>
          </li>
        ))}
      </ul>
      <SourceBadge path={SOURCES.rules} of="invariant checks" />
    </section>
  );
}
