/** What a browser sees of a console and sends to it, as far as its pages need no script. */
export type ConsolePages = {
  markup(path: string): Promise<string>;
  /** The text of a page, one line for each element that has one. */
  text(path: string): Promise<string>;
  /**
   * Sends the form that has a button with this label; `typed` stands in for what its reader fills
   * in. Returns what the page then says of it.
   */
  press(path: string, label: string, typed?: Readonly<Record<string, string>>): Promise<Pressed>;
  /** The same from a page that was loaded before: its markup. */
  pressOn(markup: string, path: string, label: string): Promise<Pressed>;
  /** The same form once more, as a second click does or a page that was left open. */
  again(): Promise<Pressed>;
};

export type Pressed = {
  readonly kind: string | undefined;
  readonly text: string;
  readonly markup: string;
};

const entities: Readonly<Record<string, string>> = {
  '&lt;': '<',
  '&gt;': '>',
  '&quot;': '"',
  '&#39;': "'",
  '&amp;': '&',
};
const plain = (markup: string) =>
  markup.replace(/&(lt|gt|quot|#39|amp);/g, (entity) => entities[entity] ?? '');
const textIn = (markup: string) =>
  plain(markup.replace(/<[^>]*>/g, '\n'))
    .replace(/\s*\n\s*/g, '\n')
    .trim();

/** @param base as `http://127.0.0.1:8085/console/` */
export function consolePages(base: string): ConsolePages {
  let last:
    | { readonly path: string; readonly fields: Readonly<Record<string, string>> }
    | undefined;
  const markupOf = async (path: string) => (await fetch(new URL(path, base))).text();
  const send = async (path: string, fields: Readonly<Record<string, string>>): Promise<Pressed> => {
    last = { path, fields };
    const { origin } = new URL(base);
    const response = await fetch(new URL(path, base), {
      method: 'POST',
      headers: { origin },
      body: new URLSearchParams(fields),
    });
    return pressedIn(await response.text());
  };
  return {
    markup: markupOf,
    text: async (path) => textIn(/<main>.*<\/main>/s.exec(await markupOf(path))?.[0] ?? ''),
    press: async (path, label, typed = {}) =>
      send(path, { ...formIn(await markupOf(path), label), ...typed }),
    pressOn: (markup, path, label) => send(path, formIn(markup, label)),
    again: () =>
      last ? send(last.path, last.fields) : Promise.reject(new Error('no form was sent yet')),
  };
}

/** An outcome replaces the page, or stands under its heading. */
function pressedIn(markup: string): Pressed {
  const [, kind, outcome = ''] =
    /<div class="outcome (\w+)" role="status">(.*?)<\/div>\s*<main>/s.exec(markup) ??
    /<div class="outcome (\w+)" role="status">(.*?)<\/div>/s.exec(markup) ??
    [];
  return { kind, text: textIn(outcome), markup: outcome };
}

/** What the form with a button of this label sends when that is pressed. */
export function formIn(markup: string, label: string): Record<string, string> {
  for (const [form] of markup.matchAll(/<form method="post".*?<\/form>/gs)) {
    const button = [...form.matchAll(/<button([^>]*)>(.*?)<\/button>/gs)].find(
      ([, , text = '']) => plain(text) === label,
    );
    if (!button) continue;
    const fields = [
      ...form.matchAll(/<(?:input|textarea)[^>]*>|<select[^>]*>\s*<option[^>]*>[^<]*/g),
    ].map(([tag]) => fieldOf(tag));
    const own = [attributeOf(button[1] ?? '', 'name'), attributeOf(button[1] ?? '', 'value')];
    return Object.fromEntries([...fields, own].filter(([name]) => name !== ''));
  }
  throw new Error(`the page has no button "${label}"`);
}

/** Of a list its first choice. */
function fieldOf(tag: string): [name: string, value: string] {
  const chosen = /^<select.*<option[^>]*>([^<]*)$/s.exec(tag)?.[1] ?? '';
  return [attributeOf(tag, 'name'), attributeOf(tag, 'value') || plain(chosen)];
}

const attributeOf = (tag: string, name: string) =>
  plain(new RegExp(`\\b${name}="([^"]*)"`).exec(tag)?.[1] ?? '');
