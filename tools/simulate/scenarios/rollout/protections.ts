import { remove, rewrite, setValue, skipAwait } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections of a worker that closes while its streams are busy. */
export const rolloutProtections: readonly Protection[] = [
  {
    name: 'a closing worker acks a message only after parking it',
    bug: skipAwait,
    scenario: 'pull-rollout',
  },
  {
    name: 'a closing worker sets the timer of a stream that it parks',
    bug: rewrite('await $_', 'true'),
    scenario: 'pull-rollout',
  },
  {
    name: 'a closing pull parks the messages that have no slot',
    bug: setValue('false'),
    scenario: 'pull-rollout',
  },
  {
    name: 'a closing receiver parks the messages that have no slot',
    bug: remove,
    scenario: 'push-rollout',
  },
];
