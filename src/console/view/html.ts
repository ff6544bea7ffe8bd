/**
 * What a template takes: a text is escaped, markup stays as it is, and nothing stands for
 * `undefined`, `null` and `false`.
 */
export type Shown = Html | string | number | undefined | null | false | readonly Shown[];

/**
 * Markup that `html` made. Nothing else makes one, so no text of a user is ever taken for markup.
 */
export class Html {
  readonly #markup: string;
  private constructor(markup: string) {
    this.#markup = markup;
  }
  toString(): string {
    return this.#markup;
  }
  /** With `inserted` below its first heading, or at its start if it has none. */
  withBelowHeading(inserted: Shown): Html {
    const at = /^.*?<\/h1>/s.exec(this.#markup)?.[0].length ?? 0;
    return new Html(this.#markup.slice(0, at) + markupOf(inserted) + this.#markup.slice(at));
  }
  static of(strings: TemplateStringsArray, values: readonly Shown[]): Html {
    const parts = values.map((value, index) => {
      // Without quotes a space in the value would begin another attribute.
      if (strings[index]?.endsWith('='))
        throw new Error(`the value behind ${strings[index].slice(-20)} needs quotes`);
      return markupOf(value) + (strings[index + 1] ?? '');
    });
    return new Html((strings[0] ?? '') + parts.join(''));
  }
}

const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

function markupOf(value: Shown): string {
  if (value === undefined || value === null || value === false) return '';
  if (value instanceof Html) return value.toString();
  if (Array.isArray(value)) return value.map(markupOf).join('');
  return String(value).replace(/[&<>"']/g, (character) => entities[character] ?? '');
}

/**
 * A piece of a page.
 *
 * `` html`<a href="${link('stream', { stream })}">${stream}</a>` ``
 */
export const html = (strings: TemplateStringsArray, ...values: readonly Shown[]): Html =>
  Html.of(strings, values);

/**
 * The address of a page, from any other page: relative, as a proxy may put anything in front. What
 * is `undefined` is left out.
 */
export function link(
  path: string,
  query: Readonly<Record<string, string | number | undefined>> = {},
): string {
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined || value === '' ? [] : [[name, String(value)]],
  );
  const search = new URLSearchParams(Object.fromEntries(given)).toString();
  return `${path === '' ? './' : path}${search && '?'}${search}`;
}
