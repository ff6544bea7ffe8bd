import { json } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { freePort, runProgram, untilAnswers } from '../../tools/scripts/servers/processes.ts';
import { startFunction } from '../support/processes/deployables.ts';
import { needPython } from '../support/processes/python.ts';
import { burst, eventually, example, orders, publishTwice, serve } from './example.ts';
import { pushTo } from './pushes.ts';

example(
  'python/sink.py',
  'behind the dedup function, it gets each order once',
  async (deployment) => {
    needPython();
    const totals: number[] = [];
    const crm = await serve((request, response) => {
      void json(request).then((order) => {
        totals.push(Object(order).total);
        response.writeHead(204).end();
      });
    });
    const port = String(await freePort());
    const url = `http://127.0.0.1:${port}/`;
    const sink = await runProgram({
      name: 'sink.py',
      command: 'python3',
      args: ['-B', 'examples/python/sink.py'],
      env: { HOST: '127.0.0.1', PORT: port, CRM_URL: crm },
      untilReady: () => untilAnswers(url),
    });
    onTestFinished(sink.kill);
    const dedup = await startFunction('dedup', { ...deployment.env, CONSUMER: 'crm', SINK: url });
    onTestFinished(dedup.kill);
    const ptk = await deployment.observer();
    await pushTo(deployment, ptk, { topic: 'orders', name: 'crm', endpoint: dedup.url });
    await publishTwice(ptk, 'orders', orders);
    await eventually(() => totals.toSorted((a, b) => a - b)).toEqual(burst);
  },
);
