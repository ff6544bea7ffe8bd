import { expressionsIn, type Module, textsIn } from './tree.ts';

/** The variables and locals that a module uses. */
export function usedIn({ files }: Module): Record<'variables' | 'locals', ReadonlySet<string>> {
  const expressions = files.flatMap(({ configuration }) =>
    textsIn(configuration).flatMap(expressionsIn),
  );
  const found = (pattern: RegExp) => new Set(expressions.join('\n').match(pattern));
  return {
    variables: found(/(?<=(?<![\w.])var\.)[\w-]+/g),
    locals: found(/(?<=(?<![\w.])local\.)[\w-]+/g),
  };
}
