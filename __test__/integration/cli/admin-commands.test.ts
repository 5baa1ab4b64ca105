/** The commands of administration on our servers. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { NOT_FOUND, allowInFile } from '../../support/background-errors.js'
import { describeAdminCommands } from '../../support/checks/admin-commands.js'
import { cli, succeeds } from '../../support/cli.js'
import { FakeServer, knows, reply } from '../../support/fakes/fake-server.js'

allowInFile(NOT_FOUND)

const SYSTEM_BUSY = 2

describe('the commands of administration', () => {
  let server: Server

  before(async () => {
    server = await startServer()
  })

  after(() => server.shutdown())

  describeAdminCommands('at our servers', () => ({ nameServer: server.nameServerAddress, version: 'V5_5_0' }))

  it("show a message's properties apart from its fields, whatever their names", async () => {
    const env = { NAMESRV_ADDR: server.nameServerAddress }
    await succeeds(['send', '-t', 'Named', '-p', 'id=order-7', '-p', 'retries=9\nretries  8\u001b', 'paid'], env)
    const { msgId } = JSON.parse((await succeeds(['messages', 'find', '-t', 'Named', '--json'], env)).stdout)
    const { stdout } = await succeeds(['messages', 'show', '-t', 'Named', msgId], env)
    const fields = stdout.match(/^(?:id|retries) .*/gm)!.map(line => line.replace(/ +/, ' '))
    assert.deepEqual(fields, [`id ${msgId}`, 'retries 0'])
    assert.match(stdout, /^ {2}id +order-7$/m)
    assert.ok(!stdout.includes('\u001b'))
  })
})

describe('the commands of administration with two clusters', () => {
  let east: Server
  let west: Server

  before(async () => {
    east = await startServer({ configText: 'brokerName=east\nbrokerClusterName=East\n' })
    west = await startServer({
      nameServers: [east.nameServerAddress],
      configText: 'brokerName=west\nbrokerClusterName=West\n'
    })
  })

  after(async () => {
    await west?.shutdown()
    await east?.shutdown()
  })

  async function run(...words: string[]): Promise<string> {
    await using command = cli(...words, '-n', east.nameServerAddress)
    assert.equal(await command.exited(), 0, command.stderr)
    return command.stdout
  }

  it('list what is in both, and change a group where it is', async () => {
    await run('groups', 'create', 'Eastern', '--cluster', 'East')
    await run('groups', 'create', 'Western', '--cluster', 'West')
    await run('groups', 'update', 'Western', '--retries', '3')
    assert.match(await run('groups'), /\nEastern +yes +no +16\nWestern +yes +no +3\n$/)
    assert.match(await run('groups', 'show', 'Western'), /\nBROKER +ENABLED +ORDERLY +RETRIES\nwest +yes +no +3\n$/)
    assert.match(await run('groups', '--cluster', 'West'), /^GROUP.*\nWestern .*\n$/)
    assert.match(await run('cluster'), /^East\nBROKER .*\neast .*\n\nWest\nBROKER .*\nwest .*\n$/)
  })

  it('ask for the cluster where something is created, and know which there are', async () => {
    await using unclear = cli('topics', 'create', 'Somewhere', '-n', east.nameServerAddress)
    await unclear.failsWith(/there are several clusters \(East, West\); name one with --cluster\n/)
    await using misspelt = cli('topics', '--cluster', 'Wset', '-n', east.nameServerAddress)
    await misspelt.failsWith(/cluster Wset does not exist; registered clusters: East, West\n/)
  })

  it('list without a broker that does not answer, and say so', async () => {
    await using busy = await FakeServer.start(
      (request, socket) => void socket.write(reply(request, { code: SYSTEM_BUSY, remark: 'busy' }))
    )
    const answer = knows(['west', west.brokerAddress], ['busy', busy.address])
    await using nameServer = await FakeServer.start((request, socket) => void socket.write(answer(request)))
    await using groups = cli('groups', '-n', nameServer.address)
    assert.equal(await groups.exited(), 1, groups.stderr)
    assert.match(groups.stdout, /\nWestern /)
    assert.match(groups.stderr, /^broker busy is omitted: .*busy \(response code 2, .*\)\nthis is incomplete: .*\n$/)
  })
})
