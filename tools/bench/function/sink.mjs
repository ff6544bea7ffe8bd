/** Does nothing, so that all that is measured is around it. */
export default async () => {};
