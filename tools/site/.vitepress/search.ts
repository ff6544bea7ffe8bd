/** A section's heading, and the headings above that heading. */
type Headings = { readonly title?: string; readonly titles?: readonly string[] };

/**
 * The factor for the search score of a section, which ranks guides above the reference, and the
 * reference above low-level and internal pages. VitePress sends this function's source to the
 * browser, so the function cannot use any name from outside its body.
 */
export function searchWeight(url: string, term: string, headings: Headings = {}): number {
  const { title = '', titles = [] } = headings;
  const [guide, reference, internal] = [1, 0.3, 0.05];

  // A search for a name such as `createOnce` should find the definition of that name.
  const isDefinition = /[a-z][A-Z]/.test(title) && title.toLowerCase() === term;
  const weights: readonly [RegExp, number][] = [
    [/^\/docs\/reference\/low-level-api/, isDefinition ? reference : internal],
    [/^\/docs\/(internals\/|reference\/formats)/, internal],
    [/^\/(CHANGELOG|DECISIONS|ARCHITECTURE|CONTRIBUTING)/, internal],
    // The index and the upgrade steps mention most features without explaining them.
    [/^\/docs\/(#|upgrading\.html#(?!upgrading|roll-back))/, reference],
    [/^\/docs\/reference\/errors/, guide],
    // The first section of a guide has the usual case.
    [/^\/docs\/[^/]+$/, titles.length === 0 ? 1.5 * guide : guide],
    [/^\/#/, guide],
  ];
  return weights.find(([pattern]) => pattern.test(url))?.[1] ?? reference;
}
