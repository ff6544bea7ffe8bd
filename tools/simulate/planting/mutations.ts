import {
  type Captures,
  childrenOf,
  isNode,
  match,
  outermost,
  parseFragment,
  type SyntaxNode,
} from './syntax.ts';

/**
 * A node and the code that replaces it. In the template, `$0` stands for the node and `$name` for a
 * capture.
 */
export type Edit = {
  readonly node: SyntaxNode;
  readonly template: string;
  readonly captures?: Captures | undefined;
};

/**
 * Chooses an edit within a marked node.
 * @throws Error if the node does not have the expected structure
 */
export type Mutation = (marked: SyntaxNode) => Edit;

function only(candidates: readonly unknown[], what: string): SyntaxNode {
  const nodes = candidates.filter(isNode);
  if (!nodes[0] || nodes.length > 1) throw new Error(`expected one ${what}, found ${nodes.length}`);
  return nodes[0];
}

/** Removes a statement. */
export const remove: Mutation = (marked) => ({
  node: only([marked.type.endsWith('Statement') && marked], 'statement'),
  template: ';',
});

/** Makes a function or method do nothing. */
export const emptyBody: Mutation = (marked) => {
  const bodies = outermost(marked, ({ type }) => type.includes('Function')).map(({ body }) => body);
  return { node: only(bodies, 'function'), template: '{}' };
};

/** Replaces the condition of the outermost `if` or `? :`. */
export const force =
  (result: boolean): Mutation =>
  (marked) => {
    const conditions = outermost(
      marked,
      ({ type }) => type === 'IfStatement' || type === 'ConditionalExpression',
    ).map(({ test }) => test);
    return { node: only(conditions, 'condition'), template: String(result) };
  };

function valuesOf(node: SyntaxNode): readonly unknown[] {
  if (node.type === 'ExportNamedDeclaration' || node.type === 'VariableDeclaration')
    return childrenOf(node).flatMap(valuesOf);
  if (node.type === 'VariableDeclarator') return [node.init];
  if (node.type === 'ReturnStatement' || node.type === 'SpreadElement') return [node.argument];
  if (node.type === 'Property') return [node.value];
  return node.type.endsWith('Expression') ? [node] : [];
}

/** Replaces the value of a variable, a property, an array element or a `return`. */
export const setValue =
  (template: string): Mutation =>
  (marked) => ({ node: only(valuesOf(marked), 'value'), template });

/**
 * Replaces the outermost node with the structure of `pattern`, in which `$name` captures any
 * expression. By convention, `$_` is unused.
 */
export const rewrite =
  (pattern: string, template: string): Mutation =>
  (marked) => {
    const expected = parseFragment(pattern);
    const matches = outermost(marked, (node) => match(expected, node) !== undefined);
    const node = only(matches, `match of \`${pattern}\``);
    return { node, template, captures: match(expected, node) };
  };

/** Starts a call, but ignores its result and its errors. */
export const skipAwait: Mutation = rewrite('await $call', 'void $call.catch(() => {})');
