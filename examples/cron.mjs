import { connect } from 'pubsub-toolkit';

const ptk = await connect({ projectId: 'shop', emulator: true });
const finished = Promise.withResolvers();

function report(message) {
  console.log('report for', message.dueAt.toISOString());
  finished.resolve();
}
await ptk.subscribe('reporter', report, { topic: 'reports' });

const everyTwoSeconds = { cron: '*/2 * * * * *' };
await ptk.delays.schedule('reports', { id: 'reports/sales', json: {} }, everyTwoSeconds);

await finished.promise; // A real service keeps running.
await ptk.close();
