/** Shows the node id and leadership in the tab's title and favicon. */
import { effect } from '@preact/signals';
import { number, view } from './store.ts';

export function followTitle(): void {
  effect(() => {
    const role = view.value?.role;
    const own = number.value;
    const title =
      own === undefined
        ? 'Quorlite'
        : own === null
          ? 'Client'
          : `Node ${own}${role === 'leader' ? ' (leader)' : ''}`;
    document.title = `${title} · Quorlite in tabs`;
    draw(own == null ? '' : String(own), role === 'leader');
  });
}

function draw(text: string, leads: boolean): void {
  const link = document.querySelector<HTMLLinkElement>('link[rel="icon"]');
  if (link === null) return;
  const [fill, ink] = leads ? ['#0b5cad', '#ffffff'] : ['#ffffff', '#0b5cad'];
  const drawing = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><circle cx="8" cy="8" r="7" fill="${fill}" stroke="#0b5cad" stroke-width="1.500"/><text x="8" y="11.500" text-anchor="middle" font-family="sans-serif" font-weight="700" font-size="10" fill="${ink}">${text}</text></svg>`;
  link.href = `data:image/svg+xml,${encodeURIComponent(drawing)}`;
}
