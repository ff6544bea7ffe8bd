import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import {
  emptyBody,
  force,
  type Mutation,
  remove,
  rewrite,
  setValue,
  skipAwait,
} from '../../../tools/simulate/planting/mutations.ts';
import { plant } from '../../../tools/simulate/planting/plant.ts';
import { plantSwitchable } from '../../../tools/simulate/planting/switchable.ts';

const marker = '// Protection: it is safe.\n';
const before = `const text = '“é😀”'; async function f() {\n${marker}`;
const planted = (code: string, bug: Mutation) =>
  plant({ name: 'it is safe', bug }, new Map([['a.ts', `${before}${code}}`]]))
    .get('a.ts')
    ?.slice(before.length, -1);

test.for([
  ['a(); b();', '; b();', remove],
  ['if (a) return b ? c : d;', 'if ((true)) return b ? c : d;', force(true)],
  ['const a = b + c;', 'const a = ((b + c) * 2);', setValue('$0 * 2')],
  ['function g() { a(); }', 'function g() {}', emptyBody],
  ['await a();', '(void (a()).catch(() => {}));', skipAwait],
  ['g(a.min, b.max);', 'g(a.min, ((b).min));', rewrite('$x.max', '$x.min')],
] as const)('%s becomes %s', ([code, expected, bug]) => expect(planted(code, bug)).toBe(expected));

test.for([
  ['expected one condition, found 0', 'a();', force(true)],
  ['expected one statement, found 0', 'const a = 1;', remove],
  ['expected one match of `1`, found 2', 'a(1, 1);', rewrite('1', '2')],
  ['the surrounding code has no `b`', 'return a.b;', setValue('b')],
  ['the pattern does not capture $b', 'return -a;', rewrite('-$a', '$b')],
  ['no code follows the marker', '', remove],
  ['it is safe.", found 2', `a();\n${marker}b();`, remove],
  ['cannot remove "it is safe" from a.ts', 'return a;', setValue('a;')],
] as const)('a bug that does not apply is an error: %s', ([message, code, bug]) =>
  expect(() => planted(code, bug)).toThrow(message),
);

test('two sites in one file are both changed', () => {
  const protection = { name: 'a', bug: remove, also: { name: 'b', bug: remove } };
  const sources = new Map([['a.ts', '// Protection: a.\na();\n// Protection: b.\nb();']]);
  expect(plant(protection, sources).get('a.ts')).toBe('// Protection: a.\n;\n// Protection: b.\n;');
});

test.for([
  [undefined, [1, 2]],
  ['body', []],
  ['statement', [2]],
  ['value', [10, 2]],
  ['two sites', [-1]],
] as const)(
  'of nested switchable bugs, only the bug named %s acts',
  ([removedProtection, expected]) => {
    const source = `// Protection: body.
    function f() {
      // Protection: statement.
      // Protection: value.
      // Protection: two sites.
      calls.push(1);
      // Protection: second site.
      calls.push(2);
    }
    f();`;
    const protections = [
      { name: 'statement', bug: remove },
      { name: 'body', bug: emptyBody },
      { name: 'value', bug: rewrite('1', '10') },
      { name: 'two sites', bug: rewrite('1', '-1'), also: { name: 'second site', bug: remove } },
    ];
    const calls: number[] = [];
    const code = plantSwitchable(protections, new Map([['a.ts', source]])).get('a.ts');
    runInNewContext(code ?? '', { calls, removedProtection });
    expect(calls).toEqual(expected);
  },
);
