import { expect, test } from 'vitest';
import { Settings } from './state.ts';

// The simulator cannot show this: the only rise that it runs changes a setting too.
test('a checkpoint of changes has a feature level that rose without changing a setting', () => {
  const settings = new Settings();
  settings.raise({ level: 6, isBootstrap: false });
  settings.commit();
  const { mark } = settings.freeze();
  settings.raise({ level: 7, isBootstrap: false });
  expect(settings.next).toBe(settings.current);
  const changes = [...settings.freeze().changes(mark)];
  const restored = new Settings();
  restored.restore(changes.flatMap(([key, value]) => (value ? [[key, value] as const] : [])));
  expect(restored.level).toBe(7);
});
