import { registrationsOf } from '../../operator/names/decide-consumers.ts';
import { malformed } from '../../shared/core/errors.ts';
import type { Html } from '../view/html.ts';
import { button } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';

/**
 * This file pauses and resumes a subscription. Neither needs a confirmation, because each undoes
 * the other.
 */

export const pauseButton = (view: View, subscription: string): Html | undefined =>
  button(view, { action: 'subscription.pause', label: 'Pause', fields: { subscription } }, 'quiet');

export function resumeButton(
  view: View,
  {
    subscription,
    sinceMs,
  }: { readonly subscription: string; readonly sinceMs?: number | undefined },
  kind = 'quiet',
): Html | undefined {
  if (sinceMs === undefined) return undefined;
  const fields = { subscription, since: sinceMs };
  return button(view, { action: 'subscription.resume', label: 'Resume', fields }, kind);
}

/** @throws MALFORMED_MESSAGE */
async function registeredIn({ runtime }: View, form: URLSearchParams) {
  const { subscriptions } = await runtime.registry();
  const [latest] = registrationsOf(form.get('subscription') ?? '', subscriptions);
  if (!latest) throw malformed('no service has registered this subscription');
  return { ...latest, name: latest.name || latest.consumer };
}

const withWarnings = (text: string, warnings: readonly string[]): string =>
  [text, ...warnings.map((warning) => `Warning: ${warning}.`)].join(' ');

const pause: Action = async (view, form) => {
  const { name, pausedSinceMs } = await registeredIn(view, form);
  const about = { subscription: name };
  if (pausedSinceMs !== undefined)
    return { kind: 'nothing', text: `${name} is already paused.`, about };
  const { warnings, reach } = await view.operator.subscriptions.pause(name);
  const effect =
    reach === 'all' ? 'This takes effect within ten seconds.' : 'Some workers may keep running.';
  const text = withWarnings(`Paused ${name}. ${effect}`, warnings);
  return { kind: 'done', text, about };
};

const resume: Action = async (view, form) => {
  const { name, pausedSinceMs } = await registeredIn(view, form);
  const about = { subscription: name, pausedSinceMs };
  if (pausedSinceMs === undefined)
    return { kind: 'nothing', text: `${name} is not paused.`, about };
  if (form.has('since') && form.get('since') !== String(pausedSinceMs))
    return {
      kind: 'refused',
      text: `Nothing was changed: ${name} was paused again after the page was shown.`,
      about,
    };
  const { warnings } = await view.operator.subscriptions.resume(name);
  return { kind: 'done', text: withWarnings(`Resumed ${name}.`, warnings), about };
};

export const pauseActions = { 'subscription.pause': pause, 'subscription.resume': resume };
