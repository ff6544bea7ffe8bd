/** Loaded first by the demo's process, which then finds only the first ten kinds of webhook. */

import { createRequire } from 'node:module';

createRequire(import.meta.url)('@octokit/webhooks-examples').splice(10);
