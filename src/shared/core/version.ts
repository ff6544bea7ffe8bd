/**
 * The version in package.json, which a bundled deployable cannot read. A rule keeps the two equal.
 */
export const toolkitVersion = '0.7.0';
