/** Every benchmark imports this first, so that none measures the addon of the tests or that of the demo. */
import { readdirSync } from 'node:fs'
import { repositoryRoot } from '../__test__/support/repository.js'

if (process.env['ROCKETMQ_TEST_ADDON']) {
  throw new Error('benchmarks need the fully optimized addon: unset ROCKETMQ_TEST_ADDON')
}
if (!readdirSync(repositoryRoot()).some(name => name.endsWith('.node'))) {
  throw new Error('benchmarks need the fully optimized addon: run npm run build')
}
