/**
 * Preloaded into the demo's process, to cut its sample data down to the first ten kinds of webhook.
 */

import { createRequire } from 'node:module';

createRequire(import.meta.url)('@octokit/webhooks-examples').splice(10);
