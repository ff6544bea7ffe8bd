export { type CloudTasksParts, cloudTasksClient, cloudTasksScheduler, type ReleaseTarget } from '../shared/google/tasks.ts';
