export type Queue = 'core' | 'integration' | 'background' | 'runtimes and compat';

export const CI_TIERS: readonly string[];
export function listTestFiles(): string[];
export function tierOf(path: string): string | undefined;
export function queueOf(path: string): Queue;
