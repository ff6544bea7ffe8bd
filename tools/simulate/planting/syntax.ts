import { parseAst } from 'rolldown/parseAst';

export type SyntaxNode = {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [field: string]: unknown;
};

export const isNode = (value: unknown): value is SyntaxNode =>
  typeof value === 'object' && value !== null && 'type' in value;

export const childrenOf = (node: object): readonly SyntaxNode[] =>
  Object.values(node).flat().filter(isNode);

/** The top-level statements of a TypeScript text. @throws Error if it has a syntax error */
export const parse = (text: string): readonly SyntaxNode[] =>
  childrenOf(parseAst(text, { lang: 'ts', preserveParens: false }));

/** The outermost nodes that pass a test. */
export const outermost = (
  node: SyntaxNode,
  test: (node: SyntaxNode) => boolean,
): readonly SyntaxNode[] =>
  test(node) ? [node] : childrenOf(node).flatMap((child) => outermost(child, test));

/** The identifiers in a node that name variables, as opposed to properties. */
export function variablesIn(node: SyntaxNode): readonly SyntaxNode[] {
  if (node.type === 'Identifier') return [node];
  const { key: _key, property: _property, ...others } = node;
  return childrenOf(node.computed ? node : others).flatMap(variablesIn);
}

/** Parses an expression, or a statement if the text ends with a semicolon. */
export function parseFragment(text: string): SyntaxNode {
  const isStatement = text.endsWith(';');
  const [wrapper] = parse(`async function fragment() { ${isStatement ? text : `(${text});`} }`);
  const [statement] = isNode(wrapper?.body) ? childrenOf(wrapper.body) : [];
  const fragment = isStatement ? statement : statement?.expression;
  if (!isNode(fragment)) throw new Error(`\`${text}\` is neither an expression nor a statement`);
  return fragment;
}

export type Captures = Readonly<Record<string, SyntaxNode>>;

/** Fields that do not affect what code does. */
const ignored = new Set([
  'start',
  'end',
  'raw',
  'shorthand',
  'typeArguments',
  'typeAnnotation',
  'returnType',
]);

/**
 * Compares two syntax trees. In the pattern, an identifier that starts with `$` matches any node.
 * @returns those nodes by name
 */
export function match(pattern: SyntaxNode, node: SyntaxNode): Captures | undefined {
  const captures: Record<string, SyntaxNode> = {};
  const isSame = (expected: unknown, actual: unknown): boolean => {
    if (Array.isArray(expected))
      return (
        Array.isArray(actual) &&
        actual.length === expected.length &&
        expected.every((item, index) => isSame(item, actual[index]))
      );
    if (!isNode(expected) || !isNode(actual)) return expected === actual;
    if (expected.type !== 'Identifier' || !String(expected.name).startsWith('$'))
      return Object.keys(expected).every(
        (field) => ignored.has(field) || isSame(expected[field], actual[field]),
      );
    captures[String(expected.name)] = actual;
    return true;
  };
  return isSame(pattern, node) ? captures : undefined;
}
