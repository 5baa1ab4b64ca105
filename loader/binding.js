'use strict'

/** Loads the addon through the loader that napi-rs generates, and explains how to fix a failure. */

const BUILD =
  'To build it with Rust, run `npm run build` in a clone, or ' +
  '`npm install --allow-git=root git+https://github.com/rocketmq-native/rocketmq-native.git` in your project'

const BUNDLED =
  'rocketmq-native was bundled without its native addon. Mark the package as external, and deploy it in node_modules. ' +
  'esbuild: --external:rocketmq-native; ' +
  "webpack: externals: { 'rocketmq-native': 'commonjs rocketmq-native' }; " +
  "Next.js: serverExternalPackages: ['rocketmq-native']"

const FORBIDDEN =
  'rocketmq-native needs its native addon, which this process may not load. ' +
  'With --permission, add --allow-addons, and leave out --no-addons'

const DEVELOPMENT =
  'rocketmq-native runs on the development build, which is slower. `npm run build` makes the fully optimized one.'

/** Set by `npm test` and `npm run demo`. The variable of napi-rs would also replace the addons of other packages. */
const chosen = process.env.ROCKETMQ_TEST_ADDON

/** Bundlers replace `module` with an object of their own, which has no file name. */
const isBundled = typeof module.filename !== 'string'

/** The generated loader chains the error of each location as `cause`, the last location first. */
function reasonsOf(error) {
  const reasons = []
  for (let { cause } = error; cause; cause = cause.cause) reasons.unshift(cause.message)
  return reasons
}

const isMissing = reason => reason.startsWith('Cannot find module')

/** Whether Node.js has refused to load an addon, at any of the locations. */
const isForbidden = error => Boolean(error) && (error.code === 'ERR_DLOPEN_DISABLED' || isForbidden(error.cause))

function explanation(reasons) {
  if (isBundled) return BUNDLED
  if (chosen) return `ROCKETMQ_TEST_ADDON names ${chosen}, which failed to load. Give an absolute path, or unset it`
  const broken = reasons.find(reason => !isMissing(reason))
  if (broken !== undefined) return `the addon of rocketmq-native failed to load: ${broken.split('\n')[0]}. ${BUILD}`
  const { optionalDependencies = {} } = require('../package.json')
  const addon = Object.keys(optionalDependencies).find(name => reasons.some(reason => reason.includes(`'${name}'`)))
  if (addon === undefined) return `rocketmq-native has no addon for ${process.platform}-${process.arch}. ${BUILD}`
  const why = 'npm skips it with --omit=optional, or with a lock file from another platform'
  return `the package ${addon} is not installed (${why}). Run: npm install ${addon}@${optionalDependencies[addon]}`
}

const isForThisMachine = name => name.includes(`.${process.platform}-${process.arch}`) && name.endsWith('.node')

/** The addon that the demo or the tests have left in a clone, so that it can be tried further. No package has it. */
function developmentAddon() {
  const { existsSync, readdirSync } = require('node:fs')
  const { join } = require('node:path')
  const directory = join(module.filename, '../../build/addon')
  if (!existsSync(directory)) return undefined
  const name = readdirSync(directory).find(isForThisMachine)
  if (name === undefined) return undefined
  process.emitWarning(DEVELOPMENT)
  return module.require(join(directory, name))
}

function load() {
  try {
    return chosen ? module.require(chosen) : require('../native.js')
  } catch (cause) {
    if (isForbidden(cause)) throw new Error(FORBIDDEN, { cause })
    const reasons = reasonsOf(cause)
    const isOnlyMissing = !isBundled && reasons.length > 0 && reasons.every(isMissing)
    const addon = isOnlyMissing ? developmentAddon() : undefined
    if (addon === undefined) throw new Error(explanation(reasons), { cause })
    return addon
  }
}

module.exports = load()
// A bundler that treats the addon as an asset returns its path instead of loading it.
if (isBundled && typeof module.exports.crc32 !== 'function') throw new Error(BUNDLED)
