'use strict'

/** Loads the addon through the loader that napi-rs generates, and says what to do where that finds none. */

const BUILD =
  'To build one, with Rust: `npm run build` in a clone, elsewhere ' +
  '`npm install git+https://github.com/rocketmq-native/rocketmq-native.git`'

/** The loader tells only that it found nothing: what it met in each place hangs behind that, the last place first. */
function reasonsOf(error) {
  const reasons = []
  for (let { cause } = error; cause; cause = cause.cause) reasons.unshift(cause.message)
  return reasons
}

function explanation(reasons) {
  const broken = reasons.find(reason => !reason.startsWith('Cannot find module'))
  if (broken !== undefined) return `the addon of rocketmq-native does not load: ${broken.split('\n')[0]}. ${BUILD}`
  const { optionalDependencies = {} } = require('../package.json')
  const addon = Object.keys(optionalDependencies).find(name => reasons.some(reason => reason.includes(`'${name}'`)))
  if (addon === undefined)
    return `there is no addon of rocketmq-native for ${process.platform}-${process.arch}. ${BUILD}`
  const why = 'npm leaves it out with --omit=optional, and with a lock file made on another system'
  return `the package ${addon} is not installed (${why}). Run: npm install ${addon}@${optionalDependencies[addon]}`
}

try {
  module.exports = require('../native.js')
} catch (cause) {
  throw new Error(explanation(reasonsOf(cause)), { cause })
}
