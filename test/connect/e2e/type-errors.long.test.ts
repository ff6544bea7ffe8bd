import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freshProject } from '../../package/fresh-project.ts';
import { root } from '../../rules/source.ts';

const calls = {
  delay: "ptk.publish('a', { key: 'k', json: {}, delay: 1 })",
  steram: "ptk.publish('a', [{ key: 'k', json: {}, steram: 's' }])",
  runAt: "ptk.topic<{ id: string }>('a').publish({ id: 'k' }, { runAt: 1 })",
  plna: "ptk.topic<{ plan?: string }>('a').schedule({ plna: 'k' }, { everyMs: 1000 })",
  jsno: "ptk.delays.schedule('a', { id: 'k', jsno: {} }, { everyMs: 1000 })",
};

async function typeErrorsOf(lines: readonly string[]): Promise<string> {
  const project = freshProject();
  onTestFinished(project.remove);
  writeFileSync(
    join(project.folder, 'main.ts'),
    `import type { Toolkit } from ${JSON.stringify(join(root, 'dist/src/entry/index.js'))};
    declare const ptk: Toolkit;
    ${lines.join('\n')}`,
  );
  const flags = '--noEmit --strict --skipLibCheck --module preserve main.ts'.split(' ');
  return project.run([join(root, 'node_modules/.bin/tsc'), ...flags]).catch(String);
}

test('the type error for a foreign transaction is at that option', async () => {
  const lines = [
    "ptk.publish('a', { key: 'k', json: {} }, { transaction: { selectFrom() {} } as { selectFrom(): void } })",
    "ptk.publish('a', [{ key: 'k', json: {} }], { transaction: 1 })",
    "ptk.topic<{ id: string }>('a').publish({ id: 'k' }, { transaction: 1 })",
  ];
  const output = await typeErrorsOf(['', ...lines]);
  const columns = [...output.matchAll(/main\.ts\(\d+,(\d+)\)/g)].map(([, column]) =>
    Number(column),
  );
  expect(columns).toEqual(lines.map((line) => line.indexOf('transaction') + 1));
});

test('the type error for a misspelled field names that field', async () => {
  const output = await typeErrorsOf(Object.values(calls));
  const named = [...output.matchAll(/'(\w+)' does not exist in type/g)].map(([, name]) => name);
  expect(named).toEqual(Object.keys(calls));
});
