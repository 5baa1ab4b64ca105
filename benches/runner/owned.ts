/** Runs `work`, and then stops all that it has added to `owned`, the last first. */
export async function withOwned<T>(work: (owned: AsyncDisposable[]) => Promise<T>): Promise<T> {
  const owned: AsyncDisposable[] = []
  try {
    return await work(owned)
  } finally {
    await stopAll(owned)
  }
}

/** Stops them, the last first, and empties the list. */
export async function stopAll(owned: AsyncDisposable[]): Promise<void> {
  while (owned.length > 0) await owned.pop()![Symbol.asyncDispose]()
}
