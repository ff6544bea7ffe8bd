import { plural } from '../view/parts.ts';
import type { Action } from '../view/view.ts';

/**
 * Publishes the waiting outbox entries, for at most 30 seconds. Concurrent runs share the work, so
 * a second click is harmless.
 */
const relayOnce: Action = async ({ runtime, environment }) => {
  const pass = await (await runtime.relayOnce(environment))();
  const { published, failed, dead } = pass;
  const sentences = [
    `Published ${plural(published, 'message')}.`,
    failed > 0 && `${plural(failed, 'request')} failed and will be retried.`,
    dead > 0 && `${plural(dead, 'message')} can never be published: the topic refused them.`,
  ];
  const text =
    published + failed + dead === 0
      ? 'Nothing was published: no message was due, or another relay is publishing them.'
      : sentences.filter(Boolean).join(' ');
  return {
    kind: published + failed + dead === 0 ? 'nothing' : 'done',
    text,
    about: { after: pass },
  };
};

export const relayActions = { 'relay.once': relayOnce };
