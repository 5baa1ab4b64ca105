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

/** Bundlers replace `module` with an object of their own, which has no file name. */
const isBundled = typeof module.filename !== 'string'

/** The generated loader chains the error of each location as `cause`, the last location first. */
function reasonsOf(error) {
  const reasons = []
  for (let { cause } = error; cause; cause = cause.cause) reasons.unshift(cause.message)
  return reasons
}

function explanation(reasons) {
  if (isBundled) return BUNDLED
  const broken = reasons.find(reason => !reason.startsWith('Cannot find module'))
  if (broken !== undefined) return `the addon of rocketmq-native failed to load: ${broken.split('\n')[0]}. ${BUILD}`
  const { optionalDependencies = {} } = require('../package.json')
  const addon = Object.keys(optionalDependencies).find(name => reasons.some(reason => reason.includes(`'${name}'`)))
  if (addon === undefined) return `rocketmq-native has no addon for ${process.platform}-${process.arch}. ${BUILD}`
  const why = 'npm skips it with --omit=optional, or with a lock file from another platform'
  return `the package ${addon} is not installed (${why}). Run: npm install ${addon}@${optionalDependencies[addon]}`
}

try {
  // Set by `npm test`. The variable of napi-rs would also replace the addons of other packages.
  const testAddon = process.env.ROCKETMQ_TEST_ADDON
  module.exports = testAddon ? module.require(testAddon) : require('../native.js')
} catch (cause) {
  throw new Error(explanation(reasonsOf(cause)), { cause })
}
// A bundler that treats the addon as an asset returns its path instead of loading it.
if (isBundled && typeof module.exports.crc32 !== 'function') throw new Error(BUNDLED)
