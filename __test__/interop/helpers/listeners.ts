/** Where a process listens, read from Linux's /proc. */
import { existsSync, readFileSync, readdirSync, statSync } from 'node:fs'

const LISTENING = '0A'
/** 127.0.0.1, ::ffff:127.0.0.1 and ::1, in little-endian words. */
const LOOPBACK = new Set(['0100007F', '0000000000000000FFFF00000100007F', '00000000000000000000000001000000'])

/** The TCP ports on which the process `pid` listens. */
export function listenersOf(pid: number): { port: number; isLoopback: boolean }[] {
  const descriptors = `/proc/${pid}/fd`
  // The process may close a descriptor after it was listed.
  const files = readdirSync(descriptors).map(name => statSync(`${descriptors}/${name}`, { throwIfNoEntry: false }))
  const sockets = new Set(files.flatMap(file => (file?.isSocket() ? String(file.ino) : [])))
  const tables = [`/proc/${pid}/net/tcp`, `/proc/${pid}/net/tcp6`].filter(table => existsSync(table))
  const rows = tables.flatMap(table => readFileSync(table, 'utf8').split('\n'))
  return rows.flatMap(row => {
    const { 1: local = '', 3: state, 9: inode = '' } = row.trim().split(/\s+/)
    if (state !== LISTENING || !sockets.has(inode)) return []
    const [address = '', port = ''] = local.split(':')
    return { port: Number.parseInt(port, 16), isLoopback: LOOPBACK.has(address) }
  })
}
