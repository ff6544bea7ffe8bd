/** A short or full topic name, as the source of a pattern. */
export const topicPattern = String.raw`(projects\/[^/,]+\/topics\/)?[A-Za-z][\w.~+%-]{2,254}`;
export const topicName = new RegExp(`^${topicPattern}$`);

/** A full queue name, as the source of a pattern. */
export const queuePattern = String.raw`projects\/[^/,]+\/locations\/[^/,]+\/queues\/[A-Za-z0-9-]+`;
export const queueName = new RegExp(`^${queuePattern}$`);

export const accountName = /^[^\s@]+@[^\s@]+$/;
/** An App Engine service; empty for the default one. */
export const releaseServiceName = /^[a-z\d-]{0,63}$/i;
export const releaseUrl = /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/i;
