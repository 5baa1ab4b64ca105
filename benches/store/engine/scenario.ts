/** The store's Rust crate without the addon, beside Apache's store. It compiles its programs with cargo. */
import { roundsOption, secondsOption, warmupOption } from '../../runner/options.js'
import { progress } from '../../runner/progress.js'
import type { Run } from '../../runner/run.js'
import type { Scenario } from '../../runner/scenario.js'
import { appends, type Figures, fromJavaScript, gets, manyQueues, restarts, syncAppends } from './measures.js'
import { build } from './programs.js'
import { report } from './report.js'

async function compareEngines(run: Run<Figures>): Promise<void> {
  const options = { seconds: run.options.number('seconds'), warmupSeconds: run.options.number('warmup') }
  progress('building')
  await build()
  // Each measurement starts the programs of both stores itself, because some share a directory.
  await run.measure({
    systems: [{ title: 'both stores', start: () => undefined }],
    measurements: [
      { name: 'appends of 128 bytes', measure: () => appends(128, options) },
      { name: 'appends of 1 KiB', measure: () => appends(1_024, options) },
      { name: 'appends to many queues', measure: manyQueues },
      { name: 'puts that wait for the disk', measure: () => syncAppends(options) },
      { name: 'gets', measure: () => gets(options) },
      { name: 'from JavaScript', measure: fromJavaScript },
      { name: 'restarts', measure: () => restarts(run.options.number('restart')) }
    ]
  })
}

export const storeEngine: Scenario<Figures> = {
  summary:
    "The store from Rust, beside Apache's and plain writes: 40,000 queues, SYNC_FLUSH, large restarts; needs cargo",
  options: {
    rounds: roundsOption(),
    seconds: secondsOption(4),
    warmup: { ...warmupOption(10), help: "whole seconds before each of Apache's measurements" },
    restart: { help: 'MiB of the store that is reopened', default: 5_120, quick: 512 }
  },
  run: compareEngines,
  report
}
