import { after, before } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { checkGrownTopic } from '../../support/checks/grown-topic.js'

let server: Server
before(async () => {
  server = await startServer()
})
after(() => server.shutdown())

checkGrownTopic(() => server.nameServerAddress)
