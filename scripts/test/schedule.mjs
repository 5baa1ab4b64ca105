/** Starts test files while the machine can take more work. A fixed number of files overloads a slow machine, and their timeouts then fail. */
import { availableParallelism, cpus, loadavg } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'

/** Long enough for a file that has just started to show. */
const SAMPLE_MS = 400
const SPARE_CORES = 0.4
const PROBE_MS = 30
/** A process that has just slept passes the probe even among many busy threads, so their number counts too. */
const MAX_LOAD_PER_CORE = 4

function ticks() {
  const sum = { idle: 0, nice: 0, all: 0 }
  for (const { times } of cpus()) {
    sum.idle += times.idle
    sum.nice += times.nice
    sum.all += times.idle + times.nice + times.user + times.sys + times.irq
  }
  return sum
}

/** The part of a core that this process gets when it wants one. */
function probeShare() {
  const [before, startMs] = [process.cpuUsage(), performance.now()]
  while (performance.now() - startMs < PROBE_MS);
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000 / (performance.now() - startMs)
}

/** Watches the CPUs for a moment, and resolves with whether they had time to spare, or do not tell. */
async function hasSpareCpu() {
  const before = ticks()
  await pause(SAMPLE_MS)
  const after = ticks()
  const cores = kind => ((after[kind] - before[kind]) / (after.all - before.all)) * cpus().length
  if (after.all === before.all || cores('idle') >= SPARE_CORES) return true
  if (loadavg()[0] > MAX_LOAD_PER_CORE * cpus().length) return false
  // Our builds run at a low priority, and give way. Such work of another terminal or container does not.
  return cores('idle') + cores('nice') >= SPARE_CORES && probeShare() >= SPARE_CORES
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
