import { type Deployed, delayQueuesIn, deployedIn, isRelease } from './deployables.ts';
import { blockOf, type Rule } from './world.ts';

const sum = (numbers: readonly number[]): number =>
  numbers.reduce((total, number) => total + number, 0);

/**
 * How many tasks all instances of the service that publishes delayed messages can serve at once.
 */
function capacityOf({ kind, values }: Deployed): number {
  const [service, scaling] = [
    blockOf(values, 'service_config'),
    blockOf(values, 'automatic_scaling'),
  ];
  return kind === 'release'
    ? Number(service?.max_instance_count) * Number(service?.max_instance_request_concurrency)
    : Number(blockOf(scaling, 'standard_scheduler_settings')?.max_instances) *
        Number(scaling?.max_concurrent_requests);
}

export const dispatchLimitRules: readonly Rule[] = [
  {
    name: 'queues dispatch no more at a time than the release takes',
    findings: (world) => {
      const queues = delayQueuesIn(world);
      const dispatched = sum(
        queues.map(({ values }) =>
          Number(blockOf(values, 'rate_limits')?.max_concurrent_dispatches),
        ),
      );
      return deployedIn(world)
        .filter((deployed) => isRelease(deployed) && !(dispatched <= capacityOf(deployed)))
        .map(
          (release) =>
            `${release.address}: its instances take ${capacityOf(release)} tasks at a time, and the queues dispatch ${dispatched}`,
        );
    },
  },
];
