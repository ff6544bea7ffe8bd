/**
 * A value in an `html` template. Text is escaped, `Html` is inserted unchanged, and `undefined`,
 * `null` and `false` render as nothing.
 */
export type Shown = Html | string | number | undefined | null | false | readonly Shown[];

/**
 * Trusted markup. Only the `html` tag creates instances, so user text is never treated as markup.
 */
export class Html {
  readonly #markup: string;
  private constructor(markup: string) {
    this.#markup = markup;
  }
  toString(): string {
    return this.#markup;
  }
  /** Returns a copy with `inserted` after the first heading, or at the start if there is none. */
  withBelowHeading(inserted: Shown): Html {
    const at = /^.*?<\/h1>/s.exec(this.#markup)?.[0].length ?? 0;
    return new Html(this.#markup.slice(0, at) + markupOf(inserted) + this.#markup.slice(at));
  }
  static of(strings: TemplateStringsArray, values: readonly Shown[]): Html {
    const parts = values.map((value, index) => {
      // In an unquoted attribute, a space in the value would start another attribute.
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

/** The text of markup, with a space after each block. */
export const plainText = (shown: Shown): string =>
  markupOf(shown)
    .replace(/<\/(?:div|h1|p|t[dh])>|<p\b[^>]*>/g, ' ')
    .replace(/<[^>]*>/g, '')
    .replace(
      /&[#\w]+;/g,
      (entity) => Object.keys(entities).find((one) => entities[one] === entity) ?? entity,
    )
    .trim();

/**
 * A template tag that builds markup and escapes the interpolated text.
 *
 * `` html`<a href="${link('stream', { stream })}">${stream}</a>` ``
 */
export const html = (strings: TemplateStringsArray, ...values: readonly Shown[]): Html =>
  Html.of(strings, values);

export const joined = (items: readonly Shown[], separator: Shown = ', '): Html[] =>
  items.map((item, index) => html`${index > 0 && separator}${item}`);

/**
 * The URL of a page. The URL is relative, because a proxy may add any prefix. Query values that are
 * `undefined` or empty are omitted.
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
