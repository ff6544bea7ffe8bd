import { textOf } from '../rules/source.ts';

const [, code = '', shown = ''] =
  /## Quickstart\n.*?```js\n(.*?)```\s+It prints\s+```text\n(.*?)\n```/s.exec(
    textOf('README.md'),
  ) ?? [];

/** The README's program, and the lines that it must print, in order. */
export const quickstart = { code, output: [shown.split('\n')] };
