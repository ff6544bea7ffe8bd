/**
 * Environment variables that raise the startup timeout of a command or a deployed function. By
 * default its first call to a service may take 5 s, which a busy machine can spend on loading the
 * client.
 */
export const longProbe = { PROBE_TIMEOUT_MS: '50000' } as const;
