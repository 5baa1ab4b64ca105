/** Tells whether the machine can take more work. A fixed number of files overloads a slow machine, and their timeouts then fail. */
import { cpus } from 'node:os'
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
export async function hasSpareCpu() {
  const before = ticks()
  await pause(SAMPLE_MS)
  const { spare, all } = ticks()
  return all === before.all || ((spare - before.spare) / (all - before.all)) * cpus().length >= SPARE_CORES
}
