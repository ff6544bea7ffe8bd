export const code = (value: string | number | boolean): string =>
  String(value).includes('`') ? `\`\` ${value} \`\`` : `\`${value}\``;

export const codeBlock = (language: string, text: string): string =>
  `\`\`\`${language}\n${text}\n\`\`\``;

/**
 * Escapes what GitHub or VitePress would read as HTML or emphasis. Inline code is left unchanged.
 */
export const escaped = (text: string): string =>
  text.replace(/`[^`]*`|[<*]/g, (match) => ({ '<': '&lt;', '*': '\\*' })[match] ?? match);

export const row = (...cells: readonly string[]): string =>
  `| ${cells.map((cell) => cell.replace(/\s*\n\s*/g, ' ').replaceAll('|', '\\|')).join(' | ')} |`;

/** A table without its empty columns, or an empty string if there are no rows. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const used = (cells: readonly string[]) =>
    cells.filter((_, column) => rows.some((other) => other[column]));
  return [
    row(...used(head)),
    `|${'---|'.repeat(used(head).length)}`,
    ...rows.map((cells) => row(...used(cells))),
  ].join('\n');
}

export const paragraphs = (...parts: readonly string[]): string =>
  parts.filter(Boolean).join('\n\n');

export const generatedPage = (title: string, ...parts: readonly string[]): string =>
  `${paragraphs(`# ${title}`, '<!-- Generated from the source by `npm run readme`. Do not edit. -->', ...parts)}\n`;
