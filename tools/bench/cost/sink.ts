import { attribute, type Message } from '../../../src/shared/core/message.ts';

/** The handler of the functions: a line for each run, and no call of a service. */
export default async function report({ attributes }: Message): Promise<void> {
  console.log(JSON.stringify({ handled: attributes[attribute.key] }));
}
