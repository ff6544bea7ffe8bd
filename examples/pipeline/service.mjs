import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

export const createService = (runStep) => async (request, response) => {
  try {
    const { message } = await json(request);
    await runStep(JSON.parse(Buffer.from(message.data, 'base64').toString()));
    response.writeHead(204).end();
  } catch (error) {
    console.error(error);
    response.writeHead(500).end(); // The step is retried, and its dataset waits.
  }
};

if (import.meta.main) {
  const service = createService(({ dataset, step }) => console.log(`${dataset}: ${step}`));
  const host = process.env.K_SERVICE ? '0.0.0.0' : '127.0.0.1'; // Cloud Run sets K_SERVICE.
  createServer(service).listen(process.env.PORT ?? 8000, host);
}
