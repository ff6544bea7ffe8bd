import { expect, test } from 'vitest';
import { section } from './page.ts';

const markdown = `# Guide
## Set up
1. Run \`a && b\`, and then:

   ~~~sh
   # Not a heading
   first   # a comment
   ~~~

~~~sh
second
~~~
### Grants
~~~sql
GRANT;
~~~`;
const under = (heading: string) => section('guide.md', heading, markdown);

test('code is chosen by heading, language and content, also inside a list', () => {
  expect(under('Grants').block('sql')).toBe('GRANT;');
  expect(under('Set up').block('sh', 'first')).toBe('# Not a heading\nfirst   # a comment');
  expect(under('Set up').command('first')).toBe('first');
  expect(under('Set up').inline('&&')).toBe('a && b');
});

test('a missing heading, a missing block and an ambiguous choice are errors', () => {
  expect(() => under('Not a heading')).toThrow('heading "Not a heading" in guide.md, but found 0');
  expect(() => under('Set up').block('sql')).toThrow(
    'sql block under "Set up" in guide.md, but found 0',
  );
  expect(() => under('Set up').block('sh')).toThrow('but found 2');
});
