export type { ReleaseTarget } from '../shared/delay/tasks.ts';
export { type CloudTasksParts, cloudTasksScheduler } from '../shared/google/tasks.ts';
export { cloudTasksClient } from '../shared/google/tasks-client.ts';
