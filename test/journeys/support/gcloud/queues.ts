import type { Stage } from '../../../terraform/hooks/stage.ts';
import { type Arguments, type Commands, restApi } from './command.ts';

const parentOf = ({ project, required }: Arguments) =>
  `${project}/locations/${required('location')}`;
export const queueOf = (args: Arguments) => `${parentOf(args)}/queues/${args.name}`;

export function queueCommands({ emulator }: Stage): Commands {
  const call = restApi(`${emulator.tasks.address}/v2`);
  return {
    'tasks queues create': {
      flags: [
        'location=',
        'max-attempts=',
        'max-retry-duration=',
        'min-backoff=',
        'max-backoff=',
        'max-doublings=',
      ],
      run: (args) =>
        call('POST', `${parentOf(args)}/queues`, {
          name: queueOf(args),
          retryConfig: {
            maxAttempts: args.optional('max-attempts'),
            maxRetryDuration: args.optional('max-retry-duration'),
            minBackoff: args.optional('min-backoff'),
            maxBackoff: args.optional('max-backoff'),
            maxDoublings: args.optional('max-doublings'),
          },
        }),
    },
  };
}
