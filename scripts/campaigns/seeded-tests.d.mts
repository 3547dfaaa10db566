export function seededFiles(): string[];
export function testsAsInCi(source: string): string[];
