import { execFileSync } from 'node:child_process'

/** Writes the files of a directory to the disk, and evicts those of their pages that are not mapped. Linux only. */
export function dropFromCache(directory: string, suffix = ''): void {
  execFileSync('sync', ['--file-system', directory])
  const evict = ['dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';']
  execFileSync('find', [directory, '-type', 'f', '-name', `*${suffix}`, '-exec', ...evict])
}
