import { homedir } from 'node:os'

/**
 * The user's home directory, or else the working directory: a container's user may have no `HOME` and no passwd entry.
 */
export function homeDirectory(): string {
  try {
    return homedir()
  } catch {
    return '.'
  }
}
