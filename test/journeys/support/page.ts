import { marked, type Token } from 'marked';
import { textOf } from '../../rules/source.ts';

/**
 * The code that a page prints between a heading and the next heading of any level. Each look-up
 * throws unless it has exactly one match, so that a test never runs the wrong code or no code.
 *
 * @param page a path from the root of the repository
 */
export function section(page: string, heading: string, markdown = textOf(page)) {
  const sections: { readonly heading: string; readonly tokens: Token[] }[] = [];
  void marked.walkTokens(marked.lexer(markdown), (token) => {
    if (token.type === 'heading') sections.push({ heading: token.text, tokens: [] });
    else sections.at(-1)?.tokens.push(token);
  });
  const { tokens } = single(
    sections.filter((candidate) => candidate.heading === heading),
    `heading "${heading}" in ${page}`,
  );
  const choose = (kind: string, containing: string, texts: readonly string[]) =>
    single(
      texts.filter((text) => text.includes(containing)),
      `${kind}${containing && ` with "${containing}"`} under "${heading}" in ${page}`,
    );
  const blocks = (language: string): string[] =>
    tokens.flatMap((token) => (token.type === 'code' && token.lang === language ? token.text : []));
  const spans = tokens.flatMap(({ type, raw }) => (type === 'codespan' ? raw.slice(1, -1) : []));

  return {
    /** A fenced block. `containing` chooses among several blocks of one language. */
    block: (language: string, containing = '') =>
      choose(`${language} block`, containing, blocks(language)),
    /** One line of a shell block that lists alternatives, without the line's comment. */
    command: (containing: string) =>
      choose(
        'command',
        containing,
        blocks('sh')
          .join('\n')
          .replace(/ +# .*/g, '')
          .split('\n'),
      ),
    /** Code within a sentence or a table. */
    inline: (containing: string) => choose('inline code', containing, spans),
  };
}

function single<Item>(matches: readonly Item[], description: string): Item {
  const [first] = matches;
  if (first === undefined || matches.length > 1)
    throw new Error(`Expected one ${description}, but found ${matches.length}.`);
  return first;
}
