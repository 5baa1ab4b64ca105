/** Copies what a repository lacks of a master's archive. */
import { randomBytes } from 'node:crypto'
import { continueCrc32 } from '../native.js'
import type { CopyContext } from './broker-copy.js'
import { lengthOf } from './repository.js'
import { type ArchiveFile, type BackupFile, DAMAGED, folderOf, stemOf } from './snapshot.js'
import type { ArchivedObject } from './source.js'
import { FILE_BYTES } from './uploads.js'

const NEWLINE = Buffer.from('\n')
/** Ends the stem of the last part of an object whose checksum was right. */
const INTACT = '-intact'
const ATTEMPT_BYTES = 4

/**
 * The files of all objects. An object is known by the mark of its description, which has the checksum of its bytes. Its
 * parts are called `mark-attempt-part`, so that those of a damaged copy never mix with others.
 */
export async function copyArchive(context: CopyContext, objects: readonly ArchivedObject[]): Promise<ArchiveFile[]> {
  const { source, repository, uploads, onProgress } = context
  const stored = uploads.stored(folderOf(source.summary.brokerName, 'archive'))
  const byStem = new Map(stored.map(file => [stemOf(file.name), file]))
  const complete = completeObjects(byStem)
  const files: ArchiveFile[] = []
  for (const object of objects) {
    const mark = repository.markOf(object.description)
    const ofFormat1 = byStem.get(mark)
    const isWhole = ofFormat1?.bytes === object.description.length + NEWLINE.length + object.bytes
    const known = isWhole ? [ofFormat1] : complete.get(mark)
    if (known !== undefined) onProgress(object.bytes, 0)
    files.push(...(known ?? (await copyObject(context, object, mark))))
  }
  return files
}

/** The parts of each intact object that has them all, by its mark. */
function completeObjects(byStem: ReadonlyMap<string, BackupFile>): Map<string, ArchiveFile[]> {
  const complete = new Map<string, ArchiveFile[]>()
  for (const [stem, lastFile] of byStem) {
    if (!stem.endsWith(INTACT)) continue
    const [mark = '', attempt, lastPart] = stem.split('-')
    const earlier = Array.from({ length: Number(lastPart) }, (_, part) => byStem.get(`${mark}-${attempt}-${part}`))
    if (earlier.includes(undefined)) continue
    const parts = [...earlier, lastFile].map((file, part) => ({ ...file!, part }))
    complete.set(mark, parts)
  }
  return complete
}

async function copyObject(context: CopyContext, object: ArchivedObject, mark: string): Promise<ArchiveFile[]> {
  const { source, uploads, onProgress, onWarning } = context
  const { brokerName } = source.summary
  const attempt = randomBytes(ATTEMPT_BYTES).toString('hex')
  const files: ArchiveFile[] = []
  let pending = [object.description, NEWLINE]
  const closePart = async (suffix: string): Promise<void> => {
    const part = files.length
    const file = await uploads.add(folderOf(brokerName, 'archive'), `${mark}-${attempt}-${part}${suffix}`, pending)
    files.push({ ...file, part })
    pending = []
  }
  let crc = 0
  for await (const page of source.content(object)) {
    if (lengthOf(pending) >= FILE_BYTES) await closePart('')
    pending.push(page)
    crc = continueCrc32(crc, page)
    onProgress(page.length, page.length)
  }
  const isIntact = crc === object.crc
  await closePart(isIntact ? INTACT : DAMAGED)
  if (!isIntact)
    onWarning(
      `the archive of broker ${brokerName} is damaged, so this backup lacks some messages of topic ` +
        `${object.name.topic}; run "doctor"`
    )
  return files
}
