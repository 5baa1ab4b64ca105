import type { Pair } from './measures.js'

/**
 * Runs `work` while other processes are stopped, so that what they do when idle disturbs nobody: a JVM wakes up hundreds of
 * times a second.
 */
export async function whilePaused<T>(pids: Iterable<number>, work: () => Promise<T>): Promise<T> {
  try {
    for (const pid of pids) process.kill(pid, 'SIGSTOP')
    return await work()
  } finally {
    for (const pid of pids) process.kill(pid, 'SIGCONT')
  }
}

/** Measures a pair while all others are stopped. */
export function alone<T>(pair: Pair, pairs: readonly Pair[], work: () => Promise<T>): Promise<T> {
  const others = new Set(pairs.flatMap(pidsOf))
  for (const pid of pidsOf(pair)) others.delete(pid)
  return whilePaused(others, work)
}

function pidsOf({ load, server }: Pair): number[] {
  return [...load.pids, ...server.pids]
}
