import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { slug } from 'github-slugger';
import { type DefaultTheme, defineConfig, type MarkdownRenderer } from 'vitepress';
import { searchWeight } from './search.ts';
import { sections } from './sidebar.ts';

const inRepository = (path: string): string =>
  fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const { name, description, version } = JSON.parse(
  readFileSync(inRepository('package.json'), 'utf8'),
);

/** As on GitHub, a README is the index of its folder. */
const routeOf = (path: string): string => path.replace(/(^|\/)README\.md/, '$1index.md');

function itemOf(page: string): DefaultTheme.SidebarItem {
  const [, title = page] = /^# (.+)/m.exec(readFileSync(inRepository(`${page}.md`), 'utf8')) ?? [];
  return {
    text: page === 'README' ? 'Quickstart' : title.replaceAll('`', ''),
    link: `/${routeOf(`${page}.md`)}`,
  };
}

function linkReadmes(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push('readme-links', ({ tokens }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      const href = token.attrGet('href');
      if (href && !URL.canParse(href)) token.attrSet('href', routeOf(href));
    }
  });
}

/** The site has no source files, so a link to one keeps only its text. */
function unlinkSourceFiles(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push('source-links', ({ tokens }) => {
    const inline = tokens.flatMap(({ children }) => children ?? []);
    for (const [index, token] of inline.entries()) {
      const href = token.attrGet('href');
      if (!href || URL.canParse(href) || !/^[^#]*\.(?!md$)\w+$/.test(href)) continue;
      const close = inline.slice(index).find(({ type }) => type === 'link_close');
      for (const one of [token, close]) if (one) Object.assign(one, { tag: 'span', attrs: null });
    }
  });
}

const styles = `
.vp-doc table :is(th, td) { padding: 6px 8px; vertical-align: top }
@media (min-width: 960px) {
  .vp-doc td:last-child code { overflow-wrap: anywhere }
  /* The theme clips the sidebar if the layout is wider than the window. */
  :root { --vp-layout-max-width: min(1560px, 100vw) }
  /* Examples have up to 100 columns. Longer lines wrap. */
  :root { --vp-code-font-size: 0.82em }
  #VPContent .has-aside .content-container { max-width: 880px }
  #VPContent div[class*='language-'] code { white-space: pre-wrap }
}
/* On a phone, tables of two columns fit, and wider ones scroll. */
@media (max-width: 959px) {
  .vp-doc table:not(:has(th:nth-child(3))) code { overflow-wrap: anywhere }
}`;

export default defineConfig({
  title: name,
  description,
  head: [
    ['style', {}, styles],
    [
      'link',
      {
        rel: 'icon',
        href: `data:image/svg+xml,${encodeURIComponent(readFileSync(inRepository('src/console/icon.svg'), 'utf8'))}`,
      },
    ],
  ],
  srcDir: '../..',
  srcExclude: ['test/**', 'tools/site/**'],
  rewrites: routeOf,
  transformPageData({ filePath, frontmatter }) {
    // Wide tables need the space of the outline.
    if (
      /^(docs\/reference\/(options|settings|errors)|docs\/internals\/(cost-model|facts)|terraform|tools\/bench)/.test(
        filePath,
      )
    )
      frontmatter.aside = false;
  },
  // Anchors and braces behave as on GitHub.
  markdown: {
    anchor: { slugify: (heading) => slug(heading) },
    attrs: { disable: true },
    config: (markdown) => markdown.use(linkReadmes).use(unlinkSourceFiles),
  },
  themeConfig: {
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: { combineWith: 'AND', fuzzy: 0.1, boostDocument: searchWeight },
        },
      },
    },
    outline: [2, 3],
    nav: [
      { text: 'Tutorial', link: '/docs/tutorial' },
      { text: 'Guides', link: '/docs/' },
      { text: 'Reference', link: '/docs/reference/api' },
      { text: version, link: '/CHANGELOG' },
    ],
    sidebar: Object.entries(sections).map(([text, pages]) => ({
      text,
      items: pages.map(itemOf),
    })),
  },
  vite: {
    // This version of Vite does not know the target in the repository's tsconfig.json.
    esbuild: { tsconfigRaw: '{}' },
    // The pages are outside this package, so their imports of Vue would not be resolved.
    resolve: {
      alias: [
        {
          find: /^vue$/,
          replacement: inRepository('tools/site/node_modules/vue/dist/vue.runtime.esm-bundler.js'),
        },
        {
          find: 'vue/server-renderer',
          replacement: inRepository(
            'tools/site/node_modules/@vue/server-renderer/dist/server-renderer.esm-bundler.js',
          ),
        },
      ],
    },
    // The search index is one large chunk, which is loaded on demand.
    build: { chunkSizeWarningLimit: 2_000 },
  },
});
