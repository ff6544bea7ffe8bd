import { connect } from 'pubsub-toolkit';
import { z } from 'zod';

const ptk = await connect({ projectId: 'shop', emulator: true });
const reminders = (schema) => ptk.topic('reminders', { schema, key: ({ invoice }) => invoice });

const Old = z.object({ invoice: z.string(), euros: z.number() });
const New = z.object({ invoice: z.string(), cents: z.int() });
const toNew = ({ invoice, euros }) => ({ invoice, cents: Math.round(euros * 100) });

// The subscriber reads both forms, and its handler gets only the new one.
const Both = z.union([New, Old.transform(toNew)]);
await reminders(Both).subscribe('dunning', ({ value }) => console.log(value));

// The old publisher has left a message that is due in 30 days. The new one writes the new form.
await reminders(Old).publish({ invoice: 'inv-17', euros: 19.99 }, { delayMs: 30 * 86_400_000 });
await reminders(New).publish({ invoice: 'inv-18', cents: 500 });
await ptk.settled(); // emulator only: waits for the handlers

await ptk.delays.reschedule('reminders/inv-17', { delayMs: 0 }); // stands in for the 30 days
await ptk.settled();
await ptk.close();
