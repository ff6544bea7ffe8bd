/**
 * Reads and submits pages of the console over plain HTTP. The patterns fit the console's own
 * markup, not HTML in general.
 */

import { expect } from 'vitest';

type Fields = Readonly<Record<string, string>>;

export type PlainPage = {
  readonly status: number;
  readonly markup: string;
  /**
   * The text of each element with this tag, and with this class if one is given. Such elements must
   * not be nested.
   */
  texts(tag: string, className?: string): string[];
  /** The result message of the last action. */
  readonly outcome: string | undefined;
  readonly links: readonly { readonly text: string; readonly url: string }[];
  /** The forms that post, each with the label of its button. */
  readonly forms: readonly { readonly label: string; readonly fields: Fields }[];
  /** @throws Error if no button has this label */
  formOf(label: string): Fields;
  /** Posts these fields to the page's address, as a browser does from the same origin. */
  submit(fields: Fields): Promise<PlainPage>;
};

const characters: Fields = { '&amp;': '&', '&lt;': '<', '&gt;': '>', '&quot;': '"', '&#39;': "'" };
const unescaped = (text: string) =>
  text.replace(/&[#\w]+;/g, (entity) => characters[entity] ?? entity);
const textOf = (markup: string) => unescaped(markup.replace(/<[^>]*>/g, '')).trim();
const attributeOf = (attributes: string, name: string) =>
  unescaped(new RegExp(` ${name}="([^"]*)"`).exec(attributes)?.[1] ?? '');

const elementsIn = (markup: string, tag: string) =>
  [...markup.matchAll(new RegExp(`<${tag}( [^>]*)?>(.*?)</${tag}>`, 'gs'))].map(
    ([, attributes = '', inner = '']) => ({
      attributes,
      inner,
    }),
  );

function formIn(markup: string) {
  const inputs = [...markup.matchAll(/<input [^>]*>/g)].map(([input]) => [
    attributeOf(input, 'name'),
    attributeOf(input, 'value'),
  ]);
  const [{ attributes = '', inner = '' } = {}] = elementsIn(markup, 'button');
  const pressed =
    attributeOf(attributes, 'name') === ''
      ? []
      : [[attributeOf(attributes, 'name'), attributeOf(attributes, 'value')]];
  return { label: textOf(inner), fields: Object.fromEntries([...inputs, ...pressed]) };
}

export async function fetchPage(
  url: string,
  headers: Fields = {},
  form?: Fields,
): Promise<PlainPage> {
  const posted = form && {
    method: 'POST',
    body: new URLSearchParams(form),
    headers: { ...headers, 'sec-fetch-site': 'same-origin' },
  };
  const response = await fetch(url, { headers, ...posted });
  const markup = await response.text();
  const texts: PlainPage['texts'] = (tag, className) =>
    elementsIn(markup, tag)
      .filter(
        ({ attributes }) =>
          className === undefined ||
          attributeOf(attributes, 'class').split(' ').includes(className),
      )
      .map(({ inner }) => textOf(inner));
  const forms = elementsIn(markup, 'form')
    .filter(({ attributes }) => attributeOf(attributes, 'method') === 'post')
    .map(({ inner }) => formIn(inner));
  return {
    status: response.status,
    markup,
    texts,
    outcome: texts('div', 'outcome')[0],
    links: elementsIn(markup, 'a').map(({ attributes, inner }) => ({
      text: textOf(inner),
      url: new URL(attributeOf(attributes, 'href'), response.url).href,
    })),
    forms,
    formOf(label) {
      const found = forms.find((one) => one.label === label);
      if (!found)
        throw new Error(
          `no button "${label}"; there are: ${forms.map((one) => one.label).join(', ')}`,
        );
      return found.fields;
    },
    submit: (fields) => fetchPage(url, headers, fields),
  };
}

/** Reloads until the text of `main` contains this text; resolves to that page. */
export async function pageSaying(url: string, text: string): Promise<PlainPage> {
  let page = await fetchPage(url);
  await expect
    .poll(async () => {
      if (!page.texts('main').join().includes(text)) page = await fetchPage(url);
      return page.texts('main').join();
    })
    .toContain(text);
  return page;
}
