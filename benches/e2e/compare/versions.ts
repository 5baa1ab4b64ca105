/** The comparison of the working tree with a commit, for any scenario. */
import { join } from 'node:path'
import { repositoryRoot } from '../../../__test__/support/repository.js'
import type { Option } from '../../runner/options.js'
import type { Run } from '../../runner/run.js'
import { OWN_LIBRARY } from '../real/library.js'
import { type Checkout, checkoutOf } from './checkout.js'
import { lossesOf } from './losses.js'

/** Our client and broker, of one version. */
export interface Version {
  readonly title: string
  /** The directory of its client, for `loadClient`. */
  readonly library: string
  /** Its command line, unless that is the working tree's. */
  readonly main?: string
}

export const OURS: Version = { title: 'ours', library: OWN_LIBRARY }

const NO_COMMIT = 'none'

export const COMMIT_OPTION: Option = {
  help: 'a commit, or the directory of a built checkout, to compare with in place of the other systems',
  default: NO_COMMIT
}

export const hasCommit = (run: Run): boolean => run.options.text('commit') !== NO_COMMIT

/** Runs `measure` on the working tree and on `--commit`. The run fails if a row has lost a tenth. */
export async function besideCommit(
  run: Run,
  measure: (versions: readonly (Checkout & Version)[]) => Promise<void>
): Promise<void> {
  const checkouts = [{ title: 'working tree', root: repositoryRoot() }, checkoutOf(run.options.text('commit'))]
  const versions = checkouts.map(({ title, root }) => {
    const library = join(root, 'dist')
    return { title, root, library, main: join(library, 'cli', 'main.js') }
  })
  try {
    await measure(versions)
  } finally {
    for (const loss of lossesOf(run.results)) {
      run.note(`LOST: ${loss}`)
      process.exitCode = 1
    }
  }
}
