import { plural } from '../view/parts.ts';
import type { Action } from '../view/view.ts';

/** One pass of a relay, for half a minute at most. Relays that run beside it share the work, so that a second click does no harm. */
const relayOnce: Action = async ({ runtime, environment }) => {
  const pass = await (await runtime.relayOnce(environment))();
  const { published, failed, dead } = pass;
  const sentences = [
    `Published ${plural(published, 'message')}.`,
    failed > 0 && `${plural(failed, 'request')} failed and will be tried again.`,
    dead > 0 && `${plural(dead, 'message')} can never be published: the topic refused them.`,
  ];
  const text = published + failed + dead === 0 ? 'Nothing was due, or another relay was at it.' : sentences.filter(Boolean).join(' ');
  return { kind: published + failed + dead === 0 ? 'nothing' : 'done', text, about: { after: pass } };
};

export const relayActions = { 'relay.once': relayOnce };
