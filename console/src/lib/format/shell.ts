/** Commands that people copy into their shell. The rules are those of the command line. */

export function shellWord(text: string): string {
  return /^[\w\-./:@%+,]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** A command that ends with an ID. Behind `--`, an ID that begins with a dash is not taken for an option. */
export function commandFor(command: string, id: string): string {
  return `holdfast ${command} ${id.startsWith('-') ? '-- ' : ''}${shellWord(id)}`;
}
