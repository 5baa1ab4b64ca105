/** A hand-over on a broker that keeps no claims and takes them as locks, as Apache's and our earlier ones do. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { ACCESS_DENIED, allow } from '../../support/background-errors.js'
import { Stage, handOverChecks } from '../../support/checks/hand-over.js'
import { frameReader } from '../../support/frames.js'
import { type LinkedServer, startBehindLink } from '../../support/servers/linked-server.js'

const RESPONSE_FLAG = 1
const DENIAL = { code: ResponseCode.NO_PERMISSION, remark: 'denied', flag: RESPONSE_FLAG, body: Buffer.alloc(0) }

function without(frame: NativeFrame, ...names: string[]): Buffer {
  const extFields = Object.fromEntries(Object.entries(frame.extFields).filter(([name]) => !names.includes(name)))
  return encodeFrame({ ...frame, extFields })
}

/** @param hidden further fields of requests that it does not know */
async function startWithoutClaims(deniesLocks: boolean, ...hidden: string[]): Promise<LinkedServer> {
  const server = await startBehindLink({})
  server.onBrokerConnection(({ up, down }) => {
    down.onBytes = frameReader(frame => down.pass(without(frame, 'keepsClaims')))
    up.onBytes = frameReader(frame => {
      const isDenied = deniesLocks && frame.code === RequestCode.LOCK_BATCH_MQ
      if (isDenied) down.pass(encodeFrame({ ...frame, ...DENIAL }))
      else up.pass(without(frame, 'claim', ...hidden))
    })
  })
  return server
}

for (const hidden of [[], ['take']]) {
  describe(
    `a hand-over by locks, ${hidden.length === 0 ? 'with' : 'without'} generations`,
    { concurrency: true },
    () => {
      let server: LinkedServer
      before(async () => (server = await startWithoutClaims(false, ...hidden)))
      after(() => server[Symbol.asyncDispose]())

      handOverChecks(() => server.nameServerAddress)
    }
  )
}

it('a member reports a denied claim once, and hands over without claims', async t => {
  const server = await startWithoutClaims(true)
  const stage = await Stage.open(t, server.nameServerAddress)
  t.after(() => server[Symbol.asyncDispose]())
  const reports: string[] = []
  const onError = (_error: Error, doing: string): void => void reports.push(doing)
  const former = await stage.join('b', { awaitTerminationMillisWhenShutdown: 2_500, onError })
  await stage.send(['slow'])
  await stage.called('b slow')
  await stage.join('a', { onError: allow(ACCESS_DENIED) })
  await stage.called('a slow')
  await former.shutdown()
  assert.equal(reports.filter(doing => /^(claiming|releasing)/.test(doing)).length, 1, reports.join())
})
