import { type DirectoryFormat, formatOf } from '../../data-directory/format.js'
import { lacksLog, storeIn } from '../../data-directory/locate.js'
import { StoreError, toError } from '../../errors.js'
import { counted, grouped, size } from '../../format.js'
import type { Terminal } from '../terminal.js'
import { openToRead } from './open.js'

/** `rocketmq-native store stats` */
export async function stats(terminal: Terminal, directory: string, options: { json?: boolean }): Promise<void> {
  terminal.exitOnOutputError()
  const format = formatOf(directory)
  await using store = await openToRead(terminal, directory).catch((error: unknown) => {
    if (!lacksLog(storeIn(directory))) throw error
    // The format needs no log, and a release before 0.6.0 has not recorded where a log on another disk is.
    throw new StoreError(`${toError(error).message}. Its format is ${describeFormat(format)}`, { cause: error })
  })
  const found = await store.stats()
  if (options.json === true) return terminal.print(JSON.stringify({ ...found, depth: String(found.depth), format }))
  const { commitLog, consumeQueue, index, archive, topics, queues, depth } = found
  const deepest = queues.reduce<(typeof queues)[number] | undefined>(
    (most, queue) => (most === undefined || queue.depth.gt(most.depth) ? queue : most),
    undefined
  )
  terminal.print(
    `messages        ${grouped(depth.toNumber())} in ${counted(queues.length, 'queue')} of ${counted(topics, 'topic')}`
  )
  if (deepest !== undefined) {
    terminal.print(`deepest queue   ${deepest.topic}/${deepest.queueId} with ${grouped(deepest.depth.toNumber())}`)
  }
  const [min, max] = [commitLog.minOffset, commitLog.maxOffset]
  terminal.print(`commit log      ${files(commitLog)}; ${grouped(min.toNumber())} to ${grouped(max.toNumber())}`)
  terminal.print(`consume queues  ${files(consumeQueue)}`)
  terminal.print(`index           ${files(index)}`)
  if (archive.files > 0) terminal.print(`archive         ${files(archive)}`)
  terminal.print(`format          ${describeFormat(format)}`)
}

function describeFormat({ atLeast, release, shownBy }: DirectoryFormat): string {
  if (shownBy === undefined) return `Apache's, or ${atLeast} or later: no file shows the release`
  return `${atLeast} or later: ${shownBy} is written since ${release}`
}

function files(kind: { files: number; bytes: number }): string {
  return `${counted(kind.files, 'file')}, ${size(kind.bytes)}`
}
