/**
 * For the environment of a command or deployable. Its first call to a service gets 5 s by default,
 * which a busy machine can spend on loading the client.
 */
export const longProbe = { PROBE_TIMEOUT_MS: '50000' } as const;
