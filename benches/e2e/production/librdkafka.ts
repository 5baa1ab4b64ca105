/** Installs `node-rdkafka` into .cache on first use. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { repositoryRoot } from '../../../__test__/support/repository.js'
import { installPackages } from '../../install-packages.js'

const CLIENT = 'node-rdkafka@3.6.1'
const LIBRARY_VERSION = '2.14.1'

/** Needs micromamba and a C++ compiler. The library is conda-forge's, because the package's own copy takes minutes to compile. */
export async function installLibrdkafka(): Promise<{ directory: string; versions: string }> {
  const library = join(repositoryRoot(), '.cache', `librdkafka-${LIBRARY_VERSION}`)
  if (!existsSync(join(library, 'lib', 'librdkafka.so'))) {
    const create = ['create', '-q', '-y', '-p', library, '-c', 'conda-forge', `librdkafka=${LIBRARY_VERSION}`]
    await promisify(execFile)('micromamba', create)
  }
  const nodePrefix = dirname(dirname(process.execPath))
  const directory = await installPackages([CLIENT], {
    BUILD_LIBRDKAFKA: '0',
    // conda-forge's Node.js has libuv's headers beside its own, where node-gyp does not look.
    CXXFLAGS: `-I${library}/include/librdkafka -idirafter ${nodePrefix}/include`,
    LDFLAGS: `-L${library}/lib -Wl,-rpath,${library}/lib`,
    JOBS: 'max',
    // The headers of the running Node.js, which node-gyp would otherwise download.
    npm_config_nodedir: nodePrefix
  })
  return { directory, versions: `${CLIENT} on librdkafka ${LIBRARY_VERSION}` }
}
