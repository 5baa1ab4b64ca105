/** A small disk with a real file system, in an image that is mounted in a mount namespace of its own. */
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, truncateSync, writeFileSync } from 'node:fs'
import { appendFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { OwnedProcess, TemporaryDirectory } from './owned.js'
import { until } from './until.js'

/** XFS needs 300 MB. */
const IMAGE_BYTES = { btrfs: 160 << 20, xfs: 320 << 20, ext4: 64 << 20 }

export type FileSystem = keyof typeof IMAGE_BYTES

/** Large pieces are fast, and small ones take the rest. Btrfs may find a little more space after each sync. */
const FILLER_BYTES = [8 << 20, 1 << 20, 64 << 10, 4 << 10, 4 << 10]

/** The mount and its loop device end with the processes of the namespace, and the first of those with its input. */
export class LoopDisk {
  readonly #directory = new TemporaryDirectory()
  /** Where the disk is for a command that begins with {@link enter}. */
  readonly path = join(this.#directory.path, 'disk')
  readonly #holder: OwnedProcess

  private constructor(fileSystem: FileSystem) {
    const image = join(this.#directory.path, 'image')
    mkdirSync(this.path)
    writeFileSync(image, '')
    truncateSync(image, IMAGE_BYTES[fileSystem])
    const script = `mkfs.${fileSystem} -q "$0" && mount -o loop "$0" "$1" && echo mounted && exec cat`
    this.#holder = new OwnedProcess('unshare', ['--mount', 'sh', '-c', script, image, this.path])
  }

  /** Returns the reason instead if the disk cannot be mounted here. */
  static async mount(fileSystem: FileSystem): Promise<LoopDisk | string> {
    if (spawnSync('unshare', ['--mount', 'true']).status !== 0) return 'it needs Linux, root and unshare'
    const disk = new LoopDisk(fileSystem)
    const holder = disk.#holder
    await until('the disk is mounted', () => holder.output.includes('mounted\n') || !holder.running)
    if (holder.running) return disk
    await holder.exited()
    await disk[Symbol.asyncDispose]()
    return `it cannot mount ${fileSystem}: ${holder.output.trim()}`
  }

  /** The beginning of a command that sees the disk. */
  get enter(): readonly string[] {
    return ['nsenter', '--mount', '--target', String(this.#holder.pid)]
  }

  get #pathFromOutside(): string {
    return `/proc/${this.#holder.pid}/root${this.path}`
  }

  /** Takes all free space, as another program would. */
  async fill(): Promise<void> {
    for (const bytes of FILLER_BYTES) {
      // A page that is not written back yet still has its space, even on btrfs.
      await promisify(execFile)('sync', ['--file-system', this.#pathFromOutside])
      await appendUntilFull(join(this.#pathFromOutside, 'filler'), Buffer.alloc(bytes))
    }
  }

  /** Undoes {@link fill}. */
  async free(): Promise<void> {
    await rm(join(this.#pathFromOutside, 'filler'))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#holder.kill()
    this.#directory[Symbol.dispose]()
  }
}

async function appendUntilFull(file: string, piece: Buffer): Promise<void> {
  try {
    for (;;) await appendFile(file, piece)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error // node:fs throws only those
  }
}
