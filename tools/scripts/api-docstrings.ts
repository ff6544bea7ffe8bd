import { posix } from 'node:path';
import { codeBlock, escaped, paragraphs } from './markdown.ts';

type Tag = { readonly name: string; readonly text: string };

function parse(doc: string): { readonly about: string; readonly tags: readonly Tag[] } {
  const [about = '', ...parts] = doc.split(
    /(?:^|\s)@(?=(?:throws|returns|param|typeParam|example|default|internal)\b)/,
  );
  const tags = parts.map((part) => ({
    name: part.replace(/\s.*/s, ''),
    text: part.replace(/^\S+/, '').trim(),
  }));
  return { about: about.trim(), tags };
}

/**
 * Turns the paths of manual pages into links from `docs/reference/`, and drops the `wire` mark,
 * which is for contributors.
 */
const markdownOf = (text: string): string =>
  escaped(text.replace(/ \(\*\*wire\*\*\)/g, '').replaceAll('**wire**', 'wire format')).replace(
    /(\(?)`(docs\/[\w/-]+\.md)`/g,
    (_, bracket: string, path: string) =>
      `${bracket && '(see '}[${posix.basename(path, '.md').replaceAll('-', ' ')}](${posix.relative('docs/reference', path)})`,
  );

function sentenceOf({ name, text }: Tag): string {
  const line = markdownOf(text.replace(/\s*\n\s*/g, ' ')).replace(/\.?$/, '.');
  if (name === 'param' || name === 'typeParam') return line.replace(/^(\S+)/, '`$1`:');
  if (name === 'returns') return `Returns ${line}`;
  return name === 'throws'
    ? `Throws ${line.replace(/(?<!`)\b([A-Z]+_[A-Z_]+|REFUSED)\b(?!`)/g, '`$1`')}`
    : '';
}

/** A docstring as Markdown paragraphs. */
export function proseOf(doc: string): string {
  const { about, tags } = parse(doc);
  return paragraphs(
    markdownOf(about),
    ...tags.map((tag) => (tag.name === 'example' ? codeBlock('ts', tag.text) : sentenceOf(tag))),
  );
}

/** A docstring for a table cell, without its example and default. */
export function summaryOf(doc: string): string {
  const { about, tags } = parse(doc);
  return [markdownOf(about), ...tags.map(sentenceOf)].filter(Boolean).join(' ');
}

/**
 * The first sentence of a docstring, without an example after a colon and without references to the
 * protocol, which is not in the package.
 */
export function firstSentenceOf(doc: string): string {
  const line = parse(doc)
    .about.replace(/:\n+- /g, ': ')
    .replace(/\n- /g, '; ')
    .replace(/\s+/g, ' ')
    .replace(/ \(protocol [^)]*\)/g, '');
  const [sentence = ''] = /^(?:`[^`]*`|[^`])*?(?:\.(?= |$)|$)/.exec(line) ?? [];
  return markdownOf(sentence.replace(/: `[^`]*\([^`]*`\.?$/, '.'));
}

/** The text of a docstring's default tag. */
export const defaultIn = (doc: string): string | undefined =>
  parse(doc).tags.find(({ name }) => name === 'default')?.text;
