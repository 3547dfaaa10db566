export function installingFromNpm(text: string): string;
