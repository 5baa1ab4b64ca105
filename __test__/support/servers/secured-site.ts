/** Sites whose nodes have users: the administrator `root`, and `nodes` for each other. */
import assert from 'node:assert/strict'
import { Admin } from '../../../ts/index.js'
import { until } from '../until.js'
import { keyOf } from './secured-setup.js'
import type { Site } from './site.js'

export const env = {
  ROCKETMQ_ACCESS_KEY: 'root',
  ROCKETMQ_SECRET_KEY: keyOf('root').secretKey,
  ROCKETMQ_NAMESRV_ACCESS_KEY: 'nodes',
  ROCKETMQ_NAMESRV_SECRET_KEY: keyOf('nodes').secretKey
}
export const SECURED = { flags: ['--auth'], env, client: { credentials: keyOf('root') } }

/** The settings of a user that may do everything, with the password of {@link keyOf}. */
export const superUser = (name: string) => ({ password: keyOf(name).secretKey, userType: 'Super' }) as const

/** Whether the broker at `address` lets a user in, once it lets anybody in. */
export async function accepts(cluster: Site, address: string, name: string, secretKey = keyOf(name).secretKey) {
  const credentials = { accessKey: name, secretKey }
  await using user = new Admin({ namesrvAddr: cluster.nameServerAddress, credentials })
  await user.start()
  const verdict = await until(`${address} decides on ${name}`, () =>
    user.access.users({ brokers: [address] }).then(
      () => 'accepted',
      (error: Error) => (assert.match(error.message, /authentication failed/), 'refused')
    )
  )
  return verdict === 'accepted'
}
