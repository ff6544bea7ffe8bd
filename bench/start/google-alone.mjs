import { http } from '@google-cloud/functions-framework';

/**
 * What the functions do with a message, by Google's clients alone: remember it and publish it, or
 * make a task of it.
 */
const {
  FUNCTION_TARGET,
  GOOGLE_CLOUD_PROJECT: projectId,
  TASK_QUEUES: parent,
  CLOUD_TASKS_EMULATOR_HOST = '',
} = process.env;

const handlers = {
  async once() {
    const [{ Firestore }, { PubSub }] = await Promise.all([
      import('@google-cloud/firestore'),
      import('@google-cloud/pubsub'),
    ]);
    const [seen, topic] = [
      new Firestore({ projectId }).collection('seen'),
      new PubSub({ projectId }).topic('final'),
    ];
    return async (data) => {
      await seen.add({ done: true });
      await topic.publishMessage({ data });
    };
  },
  async later() {
    const [{ CloudTasksClient }, grpc] = await Promise.all([
      import('@google-cloud/tasks'),
      import('@grpc/grpc-js'),
    ]);
    const [apiEndpoint, port] = CLOUD_TASKS_EMULATOR_HOST.split(':');
    const client = new CloudTasksClient({
      projectId,
      apiEndpoint,
      port: Number(port),
      sslCreds: grpc.credentials.createInsecure(),
    });
    return async (body) => {
      const scheduleTime = { seconds: Date.now() / 1_000 + 3_600 };
      await client.createTask({
        parent,
        task: {
          scheduleTime,
          appEngineHttpRequest: { relativeUri: '/', httpMethod: 'POST', body },
        },
      });
    };
  },
};

const handle = await handlers[FUNCTION_TARGET]();
http(FUNCTION_TARGET, async ({ body }, response) => {
  await handle(Buffer.from(body.message.data, 'base64'));
  response.sendStatus(204);
});
