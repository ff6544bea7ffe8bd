import { pauseOf } from '../../operator/subscriptions/decide-pause.ts';
import { type Html, html } from './html.ts';
import { named } from './parts.ts';
import type { View } from './view.ts';

/** Says that requested work will wait, if a subscription of these consumers is paused. */
export async function pauseWarning(view: View, ...consumers: readonly unknown[]): Promise<Html> {
  const { registry } = await view.read('registered');
  const paused = registry.subscriptions
    .filter(({ consumer }) => consumers.includes(consumer))
    .flatMap((one) => pauseOf(one)?.subscription ?? []);
  return html`${[...new Set(paused)].map((name) => html`<p class="notice">The subscription ${named(name)} is paused, so nothing runs there until it is resumed.</p>`)}`;
}
