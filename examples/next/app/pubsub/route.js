import { toolkit } from '../toolkit.js';

export async function POST(request) {
  const { shipping } = await toolkit();
  return shipping.fetch(request);
}
