/** Creates {@link CLASS_ARCHIVE}, unless there is one for this JDK and these jars. */
import { execFile } from 'node:child_process'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { TemporaryDirectory } from '../../support/owned.js'
import { ApacheBroker, ApacheNameServer, SMALL_HEAP } from './apache-server.js'
import { CLASS_ARCHIVE, peerLib } from './java-peer.js'

/** Writes the names of the classes that a broker loads until it has registered. */
async function listClasses(file: string): Promise<void> {
  {
    await using nameServer = await ApacheNameServer.start()
    const heap = [...SMALL_HEAP, '-Xshare:off', `-XX:DumpLoadedClassList=${file}`]
    await using _ = await ApacheBroker.start({ nameServerPort: nameServer.port, heap })
  }
  // The broker was killed, perhaps within a line.
  const text = readFileSync(file, 'utf8')
  writeFileSync(file, text.slice(0, text.lastIndexOf('\n') + 1))
}

async function archiveClasses(): Promise<void> {
  const jars = join(await peerLib(), '*')
  const java = (archive: string, ...flags: string[]) =>
    promisify(execFile)('java', ['-cp', jars, '-XX:+UseSerialGC', `-XX:SharedArchiveFile=${archive}`, ...flags])
  if (await java(CLASS_ARCHIVE, '-Xshare:on', '-version').catch(() => false)) return
  using directory = new TemporaryDirectory()
  const [list, partial] = [join(directory.path, 'classes'), `${CLASS_ARCHIVE}.partial-${process.pid}`]
  await listClasses(list)
  await java(partial, '-Xshare:dump', `-XX:SharedClassListFile=${list}`)
  renameSync(partial, CLASS_ARCHIVE)
}

void archiveClasses()
