import { CloudTasksClient } from '@google-cloud/tasks';
import * as grpc from '@grpc/grpc-js';
import { tasksSettings } from './tasks.ts';

/**
 * A client whose dead connections are replaced in time: `cloudTasksClient('my-project', process.env.CLOUD_TASKS_EMULATOR_HOST)`.
 * @param emulatorHost `host:port`; the client itself knows no such variable
 */
export function cloudTasksClient(projectId: string, emulatorHost: string | undefined): CloudTasksClient {
  return new CloudTasksClient(tasksSettings(projectId, emulatorHost, grpc));
}
