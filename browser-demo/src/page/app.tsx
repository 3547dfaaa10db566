/** Page layout and keyboard shortcuts of the demo. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { InstallLine } from '../page-parts.tsx';
import { BillingPanel } from './billing-panel.tsx';
import { Checks } from './checks.tsx';
import { DevicePanel } from './device-panel.tsx';
import { EventList } from './event-list.tsx';
import { Legend, LegendButton, RingKey, RingWords } from './legend.tsx';
import { LogView } from './log-view.tsx';
import { NodeMenu } from './node-menu.tsx';
import { RingView } from './ring-view.tsx';
import { ScenarioCard } from './scenario.tsx';
import { SqlPanel, sqlEditor } from './sql-panel.tsx';
import {
  act,
  at,
  hasBilling,
  hasDevice,
  isReady,
  moment,
  notice,
  picked,
  playing,
  scenario,
  scrub,
  selected,
  setPlaying,
  step,
  type Tab,
  tab,
} from './store.ts';
import { Timeline } from './timeline.tsx';
import { openRun, TimeControls, Toolbar } from './toolbar.tsx';
import { Tour, touring } from './tour.tsx';

const TABS: readonly { readonly tab: Tab; readonly name: string }[] = [
  { tab: 'log', name: 'Log' },
  { tab: 'sql', name: 'SQL' },
  { tab: 'events', name: 'Events' },
];

/** Timeline step of an arrow key. */
const ARROW_MS = 100;

export function App(): JSX.Element {
  useEffect(() => {
    document.addEventListener('keydown', onKeyDown);
    return () => document.removeEventListener('keydown', onKeyDown);
  }, []);
  const scene = hasBilling.value ? 'Lock' : hasDevice.value ? 'Device' : null;
  const tabs: typeof TABS = scene === null ? TABS : [{ tab: 'scene', name: scene }, ...TABS];
  const shown = tabs.some((one) => one.tab === tab.value) ? tab.value : 'log';
  return (
    <main
      class={`page tab-${shown} ${cardClasses()}`}
      onDragOver={(event) => event.preventDefault()}
      onDrop={(event) => {
        event.preventDefault();
        const file = event.dataTransfer?.files[0];
        if (file !== undefined) void openRun(file);
      }}
    >
      <Toolbar />
      <Checks />
      <div class="left">
        <RingView />
        <RingWords />
        <RingKey />
        <div class="cards">
          <Tour />
          <ScenarioCard />
          <NodeMenu />
        </div>
      </div>
      <nav class="tabs" aria-label="Panels">
        {tabs.map(({ tab: one, name }) => (
          <button
            key={one}
            type="button"
            class="button"
            aria-pressed={shown === one}
            onClick={() => {
              tab.value = one;
            }}
          >
            {name}
          </button>
        ))}
        <LegendButton />
      </nav>
      <div class="right">
        {scene === 'Lock' && <BillingPanel />}
        {scene === 'Device' && <DevicePanel />}
        <LogView />
        <SqlPanel />
        <EventList />
      </div>
      <div class="narrow-only page-end">
        <InstallLine />
      </div>
      <footer class="bottom">
        <span class="narrow-only">
          <TimeControls />
        </span>
        <Timeline />
        <div class="bottom-line">
          <p class={`notice soft ${notice.value === '' ? 'idle' : ''}`} aria-live="polite">
            {notice.value || 'Real nodes on a simulated clock, network and disks.'}
          </p>
          <div class="wide-only">
            <InstallLine />
          </div>
        </div>
      </footer>
      <Legend />
    </main>
  );
}

/** CSS classes for when a tour or scenario card is visible. */
function cardClasses(): string {
  if (touring.value > 0) return 'told touring';
  return scenario.value === null ? '' : 'told';
}

function onKeyDown(event: KeyboardEvent): void {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  // The editor is in a shadow root, so `event.target` would be its host.
  const target = event.composedPath()[0] as HTMLElement;
  if (/^(TEXTAREA|INPUT|SELECT)$/.test(target.tagName) || target.isContentEditable) return;
  if (!isReady.value || document.querySelector('dialog[open]') !== null) return;
  const onButton = target.tagName === 'BUTTON';
  const node = moment.value?.nodes.find(({ id }) => id === selected.value);
  switch (event.key) {
    case ' ':
      if (onButton) return;
      setPlaying(!playing.value);
      break;
    case 'ArrowLeft':
      scrub(at.value - ARROW_MS);
      break;
    case 'ArrowRight':
      if (event.shiftKey) step();
      else scrub(at.value + ARROW_MS);
      break;
    case '/':
      tab.value = 'sql';
      requestAnimationFrame(() => sqlEditor.current?.focus());
      break;
    case 'Escape':
      if (picked.value !== null) picked.value = null;
      else selected.value = 0;
      break;
    case 'k':
      if (node !== undefined)
        act({ type: node.state === 'dead' ? 'restart' : 'kill', node: node.id });
      break;
    case 'p':
      if (node !== undefined)
        act({ type: node.state === 'paused' ? 'resume' : 'pause', node: node.id });
      break;
    default:
      if (!/^[1-7]$/.test(event.key)) return;
      selected.value = Number(event.key);
  }
  event.preventDefault();
}
