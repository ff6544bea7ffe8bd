import Fastify from 'fastify';
import { connect } from 'pubsub-toolkit';

const ptk = await connect();
const ship = (message) => console.log('shipped', message.key, message.data.length);
const options = { topic: 'orders' };
const shipping = await ptk.receive('shipping', ship, options);

const app = Fastify();
// `onRequest` runs before Fastify reads the body, so the route's own handler is never called.
const mount = (path, listener) => {
  const onRequest = (request, reply) => listener(request.raw, reply.hijack().raw);
  app.post(path, { onRequest }, () => {});
};
mount('/pubsub', shipping.listener);
mount('/tasks/release', ptk.release); // delayed messages
mount('/work', ptk.work); // Cloud Scheduler, every minute
await app.listen({ port: Number(process.env.PORT), host: process.env.HOST ?? '0.0.0.0' });

// Requests in flight still need `ptk`, so close the server first. Cloud Run allows 10 seconds.
process.once('SIGTERM', async () => {
  setTimeout(() => app.server.closeAllConnections(), 7_000).unref();
  // A keep-alive connection would stay open after its last response.
  setInterval(() => app.server.closeIdleConnections(), 100).unref();
  await Promise.all([shipping.close(), app.close()]);
  await ptk.close();
});
