// Small helpers for promises.

/** Keeps Node from ending the process if a promise is rejected before something awaits it. */
export function handled<P extends Promise<unknown>>(promise: P): P {
  promise.catch(() => {});
  return promise;
}

/** Code that awaits this never continues, and is collected as garbage. */
export function never(): Promise<never> {
  return new Promise(() => {});
}
