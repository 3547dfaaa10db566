/**
 * Transcripts: a readable file of commands and of what they printed.
 *
 *     # Comments stay where they are.
 *     > propose 1 hello
 *     1>2 append t2 prev=1/1 [2/2] commit=1
 *     > status 2 3 must follower commit=1
 *
 * Lines that begin with `> ` are commands; the lines after a command, up to the next command, comment or empty line,
 * are its output. Running a transcript gives the same file with fresh outputs. A command with a claim has no output in
 * the file: what it prints must fulfil the claim, also when the outputs are written afresh.
 */

const CLAIM = ' must ';

/** Runs every command of `text` and returns the transcript as it should read. */
export function replay(text: string, run: (command: string) => readonly string[]): string {
  const out: string[] = [];
  for (const line of text.trimEnd().split('\n')) {
    if (line.startsWith('> ')) {
      const [command, claim] = line.slice(2).split(CLAIM);
      const printed = run(command!.trim());
      out.push(line);
      if (claim === undefined) out.push(...printed);
      else check(line, claim, printed);
    } else if (line === '' || line.startsWith('#')) {
      if (line !== '' || out.at(-1) !== '') out.push(line);
    }
  }
  return out.join('\n') + '\n';
}

/** `nothing`: no output; otherwise there is some, and each line of it has every word of the claim. */
function check(line: string, claim: string, printed: readonly string[]): void {
  const words = claim.split(/\s+/);
  const holds =
    claim === 'nothing'
      ? printed.length === 0
      : printed.length > 0 &&
        printed.every((each) => words.every((word) => each.split(/\s+/).includes(word)));
  if (!holds) throw new Error(`${line}\nbut it printed\n${printed.join('\n') || 'nothing'}`);
}
