import { expect, test } from 'vitest';
import { html, link } from '../../../src/console/view/html.ts';

const nasty = `"><img src=x onerror=alert(1)>'&`;

test('text is escaped in elements and attributes', () => {
  expect(String(html`<b title="${nasty}">${nasty}</b>`)).toBe(
    '<b title="&quot;&gt;&lt;img src=x onerror=alert(1)&gt;&#39;&amp;">&quot;&gt;&lt;img src=x onerror=alert(1)&gt;&#39;&amp;</b>',
  );
});

test('nested templates are not escaped, even in arrays', () => {
  expect(String(html`<ul>${['a', '<b>'].map((text) => html`<li>${text}</li>`)}</ul>`)).toBe(
    '<ul><li>a</li><li>&lt;b&gt;</li></ul>',
  );
});

test('undefined, null and false render nothing, but 0 is rendered', () => {
  expect(String(html`<i>${undefined}${null}${false}${0}</i>`)).toBe('<i>0</i>');
});

test('an object that imitates markup is treated as text', () => {
  const forged = JSON.parse('{"markup":"<script>"}');
  expect(String(html`${forged}`)).not.toContain('<');
});

test('an unquoted attribute value is rejected', () => {
  expect(() => html`<a href=${'x onclick=alert(1)'}>a</a>`).toThrow('needs quotes');
});

test('a link encodes its parameters and omits undefined values', () => {
  const address = link('stream', { stream: 'a&b=c#d "', consumer: undefined, number: 4 });
  expect(address).toBe('stream?stream=a%26b%3Dc%23d+%22&number=4');
  expect(link('')).toBe('./');
});
