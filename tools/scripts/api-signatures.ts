import { type SyntaxNode, textOf } from '../../test/rules/source.ts';
import { isExported } from './api-entries.ts';
import {
  type Declaration,
  declarationOf,
  endOf,
  idOf,
  isType,
  listOf,
  startOf,
} from './api-sources.ts';

/** A declaration as in a `.d.ts` file. */
export const signatureOf = (declaration: Declaration): string =>
  declaredAs(declaration)
    .replace(/\breadonly (?=\w+\??:)/g, '')
    .replace(/(\?:(?: .*|(?:\n +\| .*)+))\s+\| undefined;$/gm, '$1;');

function declaredAs({ name, file, node, overloads }: Declaration): string {
  const text = textOf(file);
  const slice = (from: unknown, to: number) => text.slice(startOf(from), to).trim();
  if (overloads.length > 0)
    return overloads.map((overload) => slice(overload, endOf(overload))).join('\n');
  if (node.type === 'FunctionDeclaration')
    return slice(node, startOf(node.body)).replace(/^async /, '');
  if (node.type === 'ClassDeclaration') return withoutBodies(node, text);
  if (node.type !== 'VariableDeclarator') return slice(node, endOf(node));
  const init = node.init as SyntaxNode;
  const annotation = (node.id as SyntaxNode).typeAnnotation;
  if (annotation) return `const ${slice(node.id, endOf(annotation))}`;
  if (init.type !== 'ArrowFunctionExpression') return `const ${name}`;
  return `function ${name}${slice(init, startOf(init.body))
    .replace(/^async /, '')
    .replace(/\s*=>\s*\(?$/, '')}`;
}

function withoutBodies(node: SyntaxNode, text: string): string {
  const bodies = listOf((node.body as SyntaxNode).body).flatMap(
    (member) => (member.value as SyntaxNode | null | undefined)?.body ?? [],
  );
  let source = text.slice(startOf(node), endOf(node)).replaceAll('declare ', '');
  for (const body of bodies)
    source = source.replace(` ${text.slice(startOf(body), endOf(body))}`, ';');
  return source;
}

/**
 * The types that a piece of code names and that cannot be imported. Each is returned only once for
 * a given `shown`, which is updated.
 */
export function supportingTypesOf(
  file: string,
  source: string,
  shown: Set<string>,
): readonly Declaration[] {
  const words = source.replace(/\/\*[\s\S]*?\*\//g, '').match(/\b[A-Z]\w+/g) ?? [];
  return words.flatMap((word) => {
    const type = declarationOf(file, word);
    // A type that is computed from a value means nothing without that value.
    if (
      !type ||
      !isType(type) ||
      isExported(type) ||
      shown.has(idOf(type)) ||
      /\btypeof\b/.test(signatureOf(type))
    )
      return [];
    shown.add(idOf(type));
    return [type];
  });
}
