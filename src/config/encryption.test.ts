import { describe, expect, it } from 'vitest';
import { resolveEncryptionKeys } from './encryption.ts';
import { environmentLayer, flagLayer, mergeLayers } from './layers.ts';
import type { NodeConfig } from './node-config.ts';
import { applyReload } from './reload.ts';
import { resolveConfig } from './resolve.ts';
import { showConfig } from './show.ts';
import { tomlLayer } from './toml-layer.ts';

const A = 'a1'.repeat(32);
const B = 'b2'.repeat(32);

function errorOf(work: () => unknown): string {
  try {
    work();
  } catch (error) {
    expect(error).toMatchObject({ code: 'CONFIG_INVALID' });
    return (error as Error).message;
  }
  throw new Error('it was accepted');
}

describe('encryption keys', () => {
  it('are absent by default', () => {
    expect(resolveEncryptionKeys({})).toEqual({ encryptionKey: null, previousEncryptionKeys: [] });
  });

  it('are normalized, and read from references', () => {
    const given = { encryptionKey: A.toUpperCase(), previousEncryptionKeys: ['env:OLD', B, A] };
    expect(resolveEncryptionKeys(given, { readSecret: () => `${B}\r` })).toEqual({
      encryptionKey: A,
      previousEncryptionKeys: [B],
    });
  });

  it('turn encryption off only with none', () => {
    expect(resolveEncryptionKeys({ encryptionKey: 'none', previousEncryptionKeys: [A] })).toEqual({
      encryptionKey: null,
      previousEncryptionKeys: [A],
    });
    expect(errorOf(() => resolveEncryptionKeys({ previousEncryptionKeys: [A] }))).toMatch(
      /requires encryptionKey/,
    );
  });

  it.each([
    { encryptionKey: '' },
    { encryptionKey: null },
    { encryptionKey: A.slice(1) },
    { encryptionKey: `${A}\n` },
    { encryptionKey: [A] },
    { encryptionKey: 'env:SHORT' },
    { encryptionKey: B, previousEncryptionKeys: A },
    { encryptionKey: B, previousEncryptionKeys: [A, `${A}0`] },
    { encryptionKey: B, previousEncryptionKeys: ['none'] },
  ])('reject %j without repeating it', (given) => {
    const context = { readSecret: () => A.slice(2) };
    for (const resolve of [resolveEncryptionKeys, resolveConfig]) {
      expect(errorOf(() => resolve(given as NodeConfig, context))).not.toMatch(/a1a1|b2b2/);
    }
  });

  it('reject an empty variable, flag or TOML string', () => {
    expect(errorOf(() => environmentLayer({ QUORLITE_ENCRYPTION_KEY: '' }))).toMatch(
      /QUORLITE_ENCRYPTION_KEY/,
    );
    errorOf(() => flagLayer({ encryptionKey: '' }));
    errorOf(() => tomlLayer('encryptionKey = ""', 'quorlite.toml'));
  });

  it('come from the environment, and are not shown', () => {
    const env = { QUORLITE_ENCRYPTION_KEY: A, QUORLITE_PREVIOUS_ENCRYPTION_KEYS: `${B}, ${B}` };
    const { config, origins, members } = mergeLayers([environmentLayer(env)]);
    const resolved = resolveConfig(config);
    expect(resolved).toMatchObject({ encryptionKey: A, previousEncryptionKeys: [B] });
    expect(JSON.stringify(showConfig(resolved, origins, members))).not.toMatch(/a1a1|b2b2/);
  });

  it('need a restart to change', () => {
    const running = resolveConfig({ encryptionKey: A });
    const next = resolveConfig({ encryptionKey: B, previousEncryptionKeys: [A] });
    expect(applyReload(running, next)).toEqual({
      applied: [],
      needRestart: ['encryptionKey', 'previousEncryptionKeys'],
    });
    expect(running.encryptionKey).toBe(A);
  });
});
