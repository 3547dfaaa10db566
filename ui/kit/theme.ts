/** The colour theme. It follows the system unless the user has chosen one. */
import { type ReadonlySignal, type Signal, signal } from '@preact/signals';

export type Theme = 'dark' | 'light';

const KEY = 'quorlite-theme';
const system = matchMedia('(prefers-color-scheme: dark)');

const shown: Signal<Theme> = signal(chosen() ?? (system.matches ? 'dark' : 'light'));

export const theme: ReadonlySignal<Theme> = shown;

function chosen(): Theme | null {
  try {
    const stored = localStorage.getItem(KEY);
    return stored === 'dark' || stored === 'light' ? stored : null;
  } catch {
    return null;
  }
}

export function startTheme(): void {
  const stored = chosen();
  if (stored !== null) document.documentElement.dataset['theme'] = stored;
  system.addEventListener('change', () => {
    if (document.documentElement.dataset['theme'] === undefined) {
      shown.value = system.matches ? 'dark' : 'light';
    }
  });
}

export function switchTheme(): void {
  const next = shown.peek() === 'dark' ? 'light' : 'dark';
  document.documentElement.dataset['theme'] = next;
  shown.value = next;
  try {
    localStorage.setItem(KEY, next);
  } catch {
    // Storage is disabled, so the choice lasts until the page is left.
  }
}
