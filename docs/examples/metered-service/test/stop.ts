declare global {
  /** The global setup that has started Tidemark sets this. */
  var stopTidemark: (() => unknown) | undefined;
}

export default async function stop(): Promise<void> {
  await globalThis.stopTidemark?.();
}
