import type { Badges } from '../operator/reports/badges.ts';
import { permittedActions } from './acting.ts';
import { type Html, html, link } from './view/html.ts';
import { instant, plural, prose, shortCount } from './view/parts.ts';
import type { ActionResult, Badge, Cost, DataLocation, Section, View } from './view/view.ts';

export type Frame = {
  readonly view: View;
  readonly title: string;
  /** The path of the page that the menu highlights. */
  readonly current: string;
  readonly menu: readonly Section[];
  /** The counts in the menu; `undefined` if they could not be read. */
  readonly badges: Badges | undefined;
  readonly mayBeWrongDatabase: boolean;
  readonly outcome: ActionResult | undefined;
  readonly cost: Cost;
};

/** Wraps a page's content in the layout: the project bar, the menu and the result of an action. */
export function framed(
  { view, title, current, menu, badges, mayBeWrongDatabase, outcome, cost }: Frame,
  main: Html,
): Html {
  const { kind, project } = view.place;
  const tabs = menu.map(({ path, title: name, badge }) => {
    const isCurrent = path === current && html` aria-current="page"`;
    return html`<a href="${link(path)}"${isCurrent}>${name}${badges && badge && [badge(badges)].flat().map(badgeOf)}</a>`;
  });
  const isPage = outcome?.isPage ?? outcome?.kind === 'question';
  const result =
    outcome &&
    html`<span id="result"></span><div class="outcome ${outcome.kind}" role="status">${typeof outcome.text === 'string' ? prose(outcome.text) : outcome.text}</div>`;
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${title} · ${project}</title>
<link rel="icon" href="icon.svg">
<link rel="stylesheet" href="look.css">
<script src="script.js" defer>${scriptEnd}
</head>
<body class="${kind}">
<header>
${bar(view.place)}
<nav id="menu" data-live>${tabs}</nav>
<form class="find" action="message" role="search">
<input name="key" type="search" placeholder="Key or stream" aria-label="Message key or stream" required>
<button>Find</button>
</form>
${accessNotes[permittedActions(view)]}
</header>
${isPage && result}
<main><div id="warnings" data-live>${cost.lacksIndex && lacksIndex}${mayBeWrongDatabase && unusedFirestore}</div>${main.withBelowHeading(!isPage && result)}</main>
<footer>
<span id="foot" data-live data-reads="${cost.documents}"><span title="${plural(cost.documents, view.place.unit)} read">Updated</span> ${instant(view.system.clock.nowMs())}</span>
<button class="quiet" data-keep="refresh off on" hidden>Live</button>
<button class="quiet" data-keep="zone local utc" hidden>UTC</button>
</footer>
</body>
</html>
`;
}

const badgeOf = ({ count, tone, what }: Badge): Html | undefined =>
  count?.count
    ? html` <span class="badge ${tone}" title="${shortCount(count)} ${what}">${shortCount(count)}</span>`
    : undefined;

const accessNotes = {
  all: undefined,
  some: html`<p class="access"><b>Limited access.</b> Buttons are hidden for the actions that this console does not allow you.</p>`,
  none: html`<p class="access"><b>Read-only.</b> Buttons that change something need <code>--allow-actions</code> or, in an app, the access <code>act</code>.</p>`,
};

const lacksIndex = html`<p class="notice">This page is incomplete: a database index is missing or still being built. Run <code>npx pubsub-toolkit doctor</code>.</p>`;

const unusedFirestore = html`<p class="notice">This console reads Firestore, where no service has registered. If your service uses Postgres, run <code>npx pubsub-toolkit console</code> with the service’s <code>DATABASE_URL</code> and other variables.</p>`;

/**
 * The closing script tag, split in two. If one template literal contained the whole tag, the build
 * would compile it to a call of a helper package that is not installed.
 */
const scriptEnd = html`<${'/script'}>`;

function bar({ kind, project, database, prefix }: DataLocation): Html {
  const names = [project, database === '(default)' ? '' : database, prefix && `${prefix}…`].filter(
    (name) => name !== '',
  );
  return html`<p class="place"><b>${kind === 'emulator' ? 'Emulator' : 'Google Cloud'}</b> ${names.join(' / ')}</p>`;
}
