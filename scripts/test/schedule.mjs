/** Starts test files while the machine can take more work. A fixed number of files overloads a slow machine, and their timeouts then fail. */
import { availableParallelism, cpus } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

/** Long enough for a file that has just started to show. */
const SAMPLE_MS = 400
const SPARE_CORES = 0.4

/** Builds run at a low priority, so their time counts as spare. */
function ticks() {
  let [spare, busy] = [0, 0]
  for (const { times } of cpus()) {
    spare += times.idle + times.nice
    busy += times.user + times.sys + times.irq
  }
  return { spare, all: spare + busy }
}

/** Watches the CPUs for a moment, and resolves with whether they had time to spare, or do not tell. */
async function hasSpareCpu() {
  const before = ticks()
  await pause(SAMPLE_MS)
  const { spare, all } = ticks()
  return all === before.all || ((spare - before.spare) / (all - before.all)) * cpus().length >= SPARE_CORES
}

/** Calls `run` for each file in order, for at most `jobs` at once. Beyond one for each core, a file waits for spare CPU time. */
export async function runFiles(files, jobs, run) {
  const running = new Set()
  const hasRoom = async () => {
    if (running.size >= jobs) await Promise.race(running)
    return running.size < availableParallelism() || (await hasSpareCpu())
  }
  for (const file of files) {
    while (!(await hasRoom()));
    const done = run(file).finally(() => running.delete(done))
    running.add(done)
  }
  await Promise.all(running)
}
