import { toolkit } from '../toolkit.js';

/** Publishes in a transaction, and answers with the code of the error, if any. */
export async function POST(request) {
  const { topic, message } = await request.json();
  const { ptk } = await toolkit();
  try {
    await ptk.transaction((transaction) => ptk.publish(topic, message, { transaction }));
    return new Response('published');
  } catch (error) {
    return new Response(`${error.code}: ${error.message}`);
  }
}
