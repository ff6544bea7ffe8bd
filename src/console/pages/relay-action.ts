import { plural } from '../view/parts.ts';
import type { Action } from '../view/view.ts';

/**
 * Publishes the waiting outbox entries, for at most 30 seconds. Concurrent runs share the work, so
 * a second click is harmless.
 */
const relayOnce: Action = async ({ runtime, environment }) => {
  const pass = await (await runtime.relayOnce(environment))();
  const { published, failed, dead } = pass;
  const about = { after: pass };
  if (published + failed + dead === 0) {
    const text = 'Nothing was published: no message was due, or another relay is publishing them.';
    return { kind: 'nothing', text, about };
  }
  const sentences = [
    `Published ${plural(published, 'message')}.`,
    failed > 0 && `${plural(failed, 'request')} failed and will be retried.`,
    dead > 0 && `${plural(dead, 'message')} can never be published: the topic refused them.`,
  ];
  return { kind: 'done', text: sentences.filter(Boolean).join(' '), about };
};

export const relayActions = { 'relay.once': relayOnce };
