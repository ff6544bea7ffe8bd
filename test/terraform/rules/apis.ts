import { apisOf } from '../provider/apis.ts';
import { type Applied, hasWaitedFor, type Rule } from './world.ts';

/**
 * The simulated provider rejects a resource only if it happens to be created before its API is
 * enabled. These rules find every resource for which that could happen.
 */
export const apiRules: readonly Rule[] = [
  {
    name: 'everything waits for the APIs that it needs',
    findings: (world) =>
      world.all().flatMap((resource) =>
        apisOf(resource.type).flatMap((api) => {
          const isEnabled = ({ values }: Pick<Applied, 'values'>) => values.service === api;
          const there = world.there('google_project_service');
          if (there.length > 0 && !there.some(isEnabled))
            return [`${resource.address}: nobody enables ${api}`];
          const enabled = world.all('google_project_service').filter(isEnabled);
          return enabled.length === 0 || enabled.some((service) => hasWaitedFor(resource, service))
            ? []
            : [`${resource.address}: it does not wait for ${api}`];
        }),
      ),
  },
];
