import { attribute, type Message } from '../../../src/shared/core/message.ts';

/** The handler module of the functions. It prints a line for each run, and calls no service. */
export default async function report({ attributes }: Message): Promise<void> {
  console.log(JSON.stringify({ handled: attributes[attribute.key] }));
}
