import { blockOf, type Rule } from './world.ts';

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

export const paceRules: readonly Rule[] = [
  {
    name: 'queues dispatch no more at a time than App Engine takes',
    findings: (world) => {
      const queues = world.all('google_cloud_tasks_queue');
      const dispatched = sum(queues.map(({ values }) => Number(blockOf(values, 'rate_limits')?.max_concurrent_dispatches)));
      return world.all('google_app_engine_standard_app_version').flatMap(({ address, values }) => {
        const scaling = blockOf(values, 'automatic_scaling');
        const instances = Number(blockOf(scaling, 'standard_scheduler_settings')?.max_instances);
        const taken = instances * Number(scaling?.max_concurrent_requests);
        return dispatched <= taken
          ? []
          : [`${address}: its instances take ${taken} tasks at a time, and the queues dispatch ${dispatched}`];
      });
    },
  },
];
