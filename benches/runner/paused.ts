import { progress } from './progress.js'

/** A process that has died is skipped: the next request to it fails with its output, which explains more. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    progress(`process ${pid} has died`)
  }
}

/**
 * Runs `work` while other processes are stopped, so that what they do when idle disturbs nobody: a JVM wakes up
 * hundreds of times a second.
 */
export async function whilePaused<T>(pids: Iterable<number>, work: () => Promise<T>): Promise<T> {
  try {
    for (const pid of pids) signal(pid, 'SIGSTOP')
    return await work()
  } finally {
    for (const pid of pids) signal(pid, 'SIGCONT')
  }
}
