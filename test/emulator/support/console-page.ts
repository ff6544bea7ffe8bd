/** A minimal browser for the console, which reads pages and submits forms but runs no scripts. */
export type ConsolePages = {
  markup(path: string): Promise<string>;
  /** The text of a page, with one line for each element that contains text. */
  text(path: string): Promise<string>;
  /**
   * Submits the form whose button has this label, with `typed` as the user's input. Returns the
   * outcome that the page then shows.
   */
  press(path: string, label: string, typed?: Readonly<Record<string, string>>): Promise<Pressed>;
  /** Like `press`, but uses the markup of a page that was loaded earlier. */
  pressOn(markup: string, path: string, label: string): Promise<Pressed>;
  /** Resubmits the last form, as a second click or a stale page would. */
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

/** @param base the console's URL, such as `http://127.0.0.1:8085/console/` */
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

/** Reads an action's outcome, which either replaces the page or appears under its heading. */
function pressedIn(markup: string): Pressed {
  const [, kind, outcome = ''] =
    /<div class="outcome (\w+)" role="status">(.*?)<\/div>\s*<main>/s.exec(markup) ??
    /<div class="outcome (\w+)" role="status">(.*?)<\/div>/s.exec(markup) ??
    [];
  return { kind, text: textIn(outcome), markup: outcome };
}

/** The fields that are submitted when the button with this label is pressed. */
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

/** The name and value of a form field. A `select` yields its first option. */
function fieldOf(tag: string): [name: string, value: string] {
  const chosen = /^<select.*<option[^>]*>([^<]*)$/s.exec(tag)?.[1] ?? '';
  return [attributeOf(tag, 'name'), attributeOf(tag, 'value') || plain(chosen)];
}

const attributeOf = (tag: string, name: string) =>
  plain(new RegExp(`\\b${name}="([^"]*)"`).exec(tag)?.[1] ?? '');
