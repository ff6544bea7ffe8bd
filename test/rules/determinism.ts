import { nameOf, nodesOf, type SyntaxNode } from './source.ts';

/**
 * Whether a syntax node breaks a rule. `textOf` gives the source text of any node of the same file;
 * `file` is its whole text.
 */
type Check = (node: SyntaxNode, textOf: (node: unknown) => string, file?: string) => boolean;

/** A shorter time limit can end a healthy test on a busy machine. */
const shortestLimitMs = 60_000;

const argumentsOf = (node: SyntaxNode) =>
  node.type === 'CallExpression' ? (node.arguments as SyntaxNode[]) : [];
const calleeOf = (node: SyntaxNode) => (node.type === 'CallExpression' ? nameOf(node.callee) : '');
const isShort = (node: unknown) => {
  const { type, value } = (node ?? {}) as Partial<SyntaxNode>;
  return type === 'Literal' && typeof value === 'number' && value < shortestLimitMs;
};

function optionOf(call: SyntaxNode, name: string): unknown {
  const properties = argumentsOf(call).flatMap((node) =>
    node.type === 'ObjectExpression' ? (node.properties as SyntaxNode[]) : [],
  );
  return properties.find(({ key }) => nameOf(key) === name)?.value;
}

/** `test(…)`, `describe.concurrent(…)`, `test.each([…])(…)`, and hooks. */
const definesTest: Check = (node, textOf) =>
  node.type === 'CallExpression' &&
  /^(test|it|describe|suite|(before|after)(All|Each))\b/.test(textOf(node.callee)) &&
  !/\.(each|for)$/.test(calleeOf(node));

const isWait = (node: SyntaxNode) => /^vi\.wait(For|Until)$/.test(calleeOf(node));
const isProcessEnv = (node: unknown) => /^process\.env(\.|$)/.test(nameOf(node));

export const checks = {
  sleeps: (node, textOf) =>
    (node.type === 'Identifier' &&
      /^(setTimeout|setInterval|waitForTimeout)$/.test(nameOf(node))) ||
    // Also find timers in strings, which may hold the source of a program that a test starts.
    (node.type === 'TemplateElement' && /\bset(Timeout|Interval)\(/.test(textOf(node))) ||
    (node.type === 'Literal' && /\bset(Timeout|Interval)\(/.test(textOf(node))) ||
    /^(scheduler|Atomics)\.wait$/.test(calleeOf(node)),

  'sleeps by the machine’s clock': (node, textOf, file = '') =>
    (calleeOf(node) === 'system.clock.after' ||
      (calleeOf(node) === 'pause' && textOf(argumentsOf(node)[0]) === 'system.clock')) &&
    // Only an imported `system` has a real clock. In other files, `system` has a manual clock.
    /import \{[^}]*\bsystem\b(?! as)[^}]*\} from '[^']*(core\/time|patient-system)\.ts'/.test(file),

  'draws random values without a seed': (node, textOf) =>
    (node.type === 'MemberExpression' && nameOf(node) === 'Math.random') ||
    /(^|\.)randomInt$/.test(calleeOf(node)) ||
    (/^fc\.(assert|check|sample)$/.test(calleeOf(node)) &&
      !/\b(seed|fuzzing)\b/.test(textOf(argumentsOf(node)[1]))),

  'retries a test': (node, textOf) =>
    definesTest(node, textOf) && optionOf(node, 'retry') !== undefined,

  'has a time limit that a busy machine can reach': (node, textOf) => {
    const [, second, third] = argumentsOf(node);
    // Without a limit of its own, vi.waitFor gives up after one second.
    if (
      isWait(node) &&
      (!second || (second.type === 'ObjectExpression' && !optionOf(node, 'timeout')))
    )
      return true;
    if (calleeOf(node) === 'AbortSignal.timeout') return isShort(argumentsOf(node)[0]);
    const hasLimit = isWait(node) || calleeOf(node) === 'expect.poll' || definesTest(node, textOf);
    return hasLimit && [optionOf(node, 'timeout'), second, third].some(isShort);
  },

  'asserts on speed': (node, textOf) =>
    /\.toBeLessThan(OrEqual)?$/.test(calleeOf(node)) &&
    /performance\.now|Date\.now|hrtime|\b(took|elapsed)\w*/.test(textOf(node.callee)),

  'depends on garbage collection': (node) =>
    /^(globalThis\.gc|gc|WeakRef|FinalizationRegistry)$/.test(nameOf(node)) ||
    (node.type === 'Literal' && node.value === '--expose-gc'),

  'changes the environment of its process': (node) =>
    (node.type === 'AssignmentExpression' && isProcessEnv(node.left)) ||
    (node.type === 'UnaryExpression' &&
      node.operator === 'delete' &&
      isProcessEnv(node.argument)) ||
    (calleeOf(node) === 'Object.assign' && isProcessEnv(argumentsOf(node)[0])) ||
    calleeOf(node) === 'vi.stubEnv',

  // In toMatchObject, Vitest treats a bare RegExp as an empty object, which matches every value.
  'passes a bare RegExp to toMatchObject, which cannot fail': (node) => {
    const hasRegExp = (value: unknown): boolean => {
      const { type, regex, properties, elements } = (value ?? {}) as Partial<SyntaxNode>;
      if (type === 'ObjectExpression')
        return (properties as SyntaxNode[]).some((property) => hasRegExp(property.value));
      return type === 'ArrayExpression'
        ? (elements as unknown[]).some(hasRegExp)
        : regex !== undefined;
    };
    return calleeOf(node).endsWith('.toMatchObject') && argumentsOf(node).some(hasRegExp);
  },

  'counts the backlog of a whole emulator': (node) =>
    /(^|\.)pubsub\.backlog$/.test(calleeOf(node)) && argumentsOf(node).length === 0,
} satisfies Record<string, Check>;

export type Rule = keyof typeof checks;

/** The lines of a TypeScript or JavaScript text that break each rule. */
export function linesBreaking(text: string): (rule: Rule) => number[] {
  const nodes = nodesOf(text);
  const textOf = (node: unknown) =>
    node ? text.slice(Number((node as SyntaxNode).start), Number((node as SyntaxNode).end)) : '';
  const lineOf = ({ start }: SyntaxNode) => text.slice(0, Number(start)).split('\n').length;
  return (rule) => [
    ...new Set(nodes.filter((node) => (checks[rule] as Check)(node, textOf, text)).map(lineOf)),
  ];
}
