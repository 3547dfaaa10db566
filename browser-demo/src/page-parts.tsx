/** Components shared by the simulation and the tabs page. */
import type { JSX } from 'preact';

export function Switch(props: {
  readonly name: string;
  readonly title: string;
  readonly on: boolean;
  readonly disabled?: boolean;
  readonly change: (on: boolean) => void;
}): JSX.Element {
  const { name, title, on, disabled = false, change } = props;
  return (
    <button
      type="button"
      role="switch"
      class="button plain switch"
      aria-checked={on}
      title={title}
      disabled={disabled}
      onClick={() => change(!on)}
    >
      <span class="switch-track" />
      {name}
    </button>
  );
}

/** Opens a new tab, because leaving the page ends the run or stops the node. */
export function DocsLink(): JSX.Element {
  return (
    <a class="button" href="./docs/index.html" target="_blank" rel="noopener">
      Docs
    </a>
  );
}

export function InstallLine(): JSX.Element {
  return (
    <p class="install">
      <span class="soft">Not on npm yet. In a clone, run</span> <code class="mono">npm ci</code>{' '}
      <span class="soft">and</span> <code class="mono">npm start</code>{' '}
      <a href="./docs/installation.html" target="_blank" rel="noopener">
        Installation guide
      </a>
    </p>
  );
}
