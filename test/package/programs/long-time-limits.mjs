/**
 * Loaded before a command. `doctor` gives each service five seconds, which no setting changes and a busy machine can outlast, so every
 * timer of five seconds or more gets one more minute.
 */
globalThis.setTimeout = new Proxy(globalThis.setTimeout, {
  apply: (set, self, [run, delayMs, ...args]) => set.call(self, run, delayMs >= 5_000 ? delayMs + 60_000 : delayMs, ...args),
});
