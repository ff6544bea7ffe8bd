export const retriesProtections = [];
