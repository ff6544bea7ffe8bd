import { createServer } from 'node:http';
import type { Toolkit } from 'pubsub-toolkit';

/** Answers a liveness probe: 200 while every subscription is receiving or paused, else 503. */
export const healthServer = (ptk: Toolkit) =>
  createServer(async (_request, response) => {
    const health = await ptk.health();
    response.writeHead(health.ok ? 200 : 503, { 'content-type': 'application/json' }).end(JSON.stringify(health));
  });
