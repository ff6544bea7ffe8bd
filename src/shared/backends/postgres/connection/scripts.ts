import { hash } from '../../../core/message.ts';
import type { Command } from './driver.ts';

// Only the simple query protocol sends several statements in one round trip with every client and
// pooler. It has no parameters, so their values become literals.

/** An escape string, whose meaning does not depend on `standard_conforming_strings`. */
export const literalOf = (value: string | null): string =>
  value === null ? 'NULL' : `E'${value.replace(/['\\]/g, '$&$&')}'`;

/** For each connection, the names of the statements that its scripts have prepared. */
const preparedOn = new WeakMap<object, Map<string, string>>();

/**
 * A script for one round trip.
 * @param connection set if the session is the same for every transaction, and may prepare
 */
export function scriptOf(
  commands: readonly Command[],
  connection?: { readonly client: object; randomId(): string },
) {
  const known = connection && (preparedOn.get(connection.client) ?? new Map<string, string>());
  const added = new Map<string, string>();
  const texts: string[] = [];
  const textOf = (command: Command): string => {
    if (typeof command === 'string') return command;
    const { text, values, isPrepared } = command;
    if (!connection || !known || !isPrepared || values.length === 0)
      return text.replace(/\$(\d+)/g, (_, index) => literalOf(values[index - 1] ?? null));
    let name = known.get(text) ?? added.get(text);
    if (name === undefined) {
      // A script that fails may or may not have prepared its statement, so no name is used again.
      name = `ptk_${hash(connection.randomId() + text).slice(0, 32)}`;
      added.set(text, name);
      texts.push(`PREPARE ${name} AS ${text}`);
    }
    return `EXECUTE ${name}(${values.map(literalOf).join(', ')})`;
  };
  const indexes = commands.map((command) => {
    const text = textOf(command);
    return texts.push(text) - 1;
  });
  return {
    text: texts.join('; '),
    /** For each command, the index of its result. */
    indexes,
    /** Call it once the script has succeeded. */
    confirm(): void {
      if (connection && known && added.size > 0)
        preparedOn.set(connection.client, new Map([...known, ...added]));
    },
  };
}
