import { isFirestoreByDefault } from '../runtime/config/decide-database.ts';
import { errorCodeOf, failureOf, textOf } from '../shared/core/errors.ts';
import { framed } from './layout.ts';
import { sections } from './sections.ts';
import { type Html, html, link } from './view/html.ts';
import type { ActionResult, Cost, Section, View } from './view/view.ts';

/** An HTTP response of the console. */
export type Reply = {
  readonly status: number;
  readonly type?: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly cookie?: string | undefined;
};

export type AskedPage = {
  readonly view: View;
  /** The `path` of the requested `Section`. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** The result of the action that redirected to this page, if any. */
  readonly outcome: ActionResult | undefined;
  readonly cost: Cost;
};

/** Renders the requested page, or an error page that says why rendering failed. */
export async function pageReply({ view, path, query, outcome, cost }: AskedPage): Promise<Reply> {
  const isThere = ({ needsEmulator }: Section) => !needsEmulator || view.emulator !== undefined;
  const section = sections.find((known) => known.path === path && isThere(known));
  // Ignore a failure to read the menu's counts, so that a page that needs no database still works
  // during an outage.
  const badges = view.read('badges').catch(() => undefined);
  const mayBeWrongDatabase = isUnusedDefault(view).catch(() => false);
  const reply = async (status: number, main: Html): Promise<Reply> => {
    const about = query.get('stream') ?? query.get('key');
    const title = [about, section?.title ?? 'Not found'].filter(Boolean).join(' – ');
    const menu = sections.filter((known) => known.under === undefined && isThere(known));
    const frame = {
      view,
      title,
      current: section?.under ?? path,
      menu,
      badges: await badges,
      mayBeWrongDatabase: await mayBeWrongDatabase,
      outcome,
      cost,
    };
    return { status, type: 'text/html', body: framed(frame, main).toString() };
  };
  if (!section) return reply(404, notice('Page not found.'));
  if (outcome?.isPage)
    return reply(200, html`<p><a href="${link(path, Object.fromEntries(query))}">Go back</a></p>`);
  if (outcome?.kind === 'question')
    return reply(
      200,
      html`<p><a href="${link(path, Object.fromEntries(query))}">Go back without changes</a></p>`,
    );
  try {
    const main = await section.page(view, query);
    return reply(outcome?.kind === 'refused' ? 409 : 200, main);
  } catch (error) {
    if (errorCodeOf(error) === 'MALFORMED_MESSAGE')
      return reply(400, notice(`Invalid request: ${textOf(error)}.`));
    view.log.error({ page: path, ...failureOf(error) }, 'console: a page failed');
    // `script.js` replaces this notice with the page once it can be read.
    return reply(
      503,
      html`<p class="notice" id="unread">This could not be read: ${textOf(error)}</p>`,
    );
  }
}

/**
 * Whether the console reads Firestore only because no database was configured, and no
 * service uses that Firestore database.
 */
async function isUnusedDefault(view: View): Promise<boolean> {
  if (!isFirestoreByDefault(view.runtime.config.database, view.environment)) return false;
  const { registry, whyUnread } = await view.read('registered');
  return whyUnread === undefined && registry.services.length === 0;
}

const notice = (text: string): Html => html`<p class="notice">${text}</p>`;
