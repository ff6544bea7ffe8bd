/** Preload this module to make a process use the oldest supported versions of Google's clients. */

import { registerHooks } from 'node:module';

registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier.replace(/^@google-cloud\/(pubsub|firestore|tasks)$/, '$1-oldest'), context),
});
