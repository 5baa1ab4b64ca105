import { after, before } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { describeDelayedCommands } from '../../support/checks/delayed-commands.js'

let server: Server

before(async () => {
  server = await startServer({ config: { recallMessageEnable: true } })
})
after(() => server.shutdown())

describeDelayedCommands('on our broker', () => server.nameServerAddress)
