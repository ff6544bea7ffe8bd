import { expect, test } from 'vitest';
import { html, link } from '../../../src/console/view/html.ts';

const nasty = `"><img src=x onerror=alert(1)>'&`;

test('a text is shown as it is, between tags and in attributes', () => {
  expect(String(html`<b title="${nasty}">${nasty}</b>`)).toBe(
    '<b title="&quot;&gt;&lt;img src=x onerror=alert(1)&gt;&#39;&amp;">&quot;&gt;&lt;img src=x onerror=alert(1)&gt;&#39;&amp;</b>',
  );
});

test('markup of a template is taken as markup, also in lists', () => {
  expect(String(html`<ul>${['a', '<b>'].map((text) => html`<li>${text}</li>`)}</ul>`)).toBe(
    '<ul><li>a</li><li>&lt;b&gt;</li></ul>',
  );
});

test('what is not there leaves nothing, and zero is a number', () => {
  expect(String(html`<i>${undefined}${null}${false}${0}</i>`)).toBe('<i>0</i>');
});

test('an object that looks like markup is a text', () => {
  const forged = JSON.parse('{"markup":"<script>"}');
  expect(String(html`${forged}`)).not.toContain('<');
});

test('a value without quotes is refused: a space in it would begin another attribute', () => {
  expect(() => html`<a href=${'x onclick=alert(1)'}>a</a>`).toThrow('needs quotes');
});

test('a link keeps any text in its place, and leaves out what is not given', () => {
  const address = link('stream', { stream: 'a&b=c#d "', consumer: undefined, number: 4 });
  expect(address).toBe('stream?stream=a%26b%3Dc%23d+%22&number=4');
  expect(link('')).toBe('./');
});
