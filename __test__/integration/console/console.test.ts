/** The console on our servers, and what it keeps others from. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Console } from '../../../ts/console/console.js'
import type { GroupPage, MessagePage, SearchStep, TopicDetails } from '../../../ts/console/types.js'
import { Admin, LiteTopicConsumer, type Server, startServer } from '../../../ts/index.js'
import { NOT_FOUND, allowInFile } from '../../support/background-errors.js'
import { ask, describeConsole, startConsole, tokenOf } from '../../support/checks/console.js'
import { cli } from '../../support/cli.js'
import { numbered, sendTexts, startAdmin, startProducer } from '../../support/clients/clients.js'
import { FakeServer, knows, reply } from '../../support/fakes/fake-server.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'
import { writeManyNames } from '../helpers/many-names.js'

allowInFile(NOT_FOUND)

const SYSTEM_BUSY = 2

describe('the console', () => {
  let server: Server
  let page: Console

  before(async () => {
    server = await startServer()
    page = await startConsole(server.nameServerAddress, true)
  })

  after(async () => {
    await page.close()
    await server.shutdown()
  })

  const pageAt = async (cursor: string): Promise<MessagePage> => {
    const { status, text } = await ask(`${page.url}/api/messages?topic=Wide&cursor=${encodeURIComponent(cursor)}`)
    assert.equal(status, 200, text)
    return JSON.parse(text)
  }

  it('pages through a topic with thousands of queues, also by a link that an earlier release has made', async () => {
    await using admin = await startAdmin(server, { mqClientApiTimeout: 30_000 })
    await admin.topics.create('Wide', { readQueueNums: 3_000, writeQueueNums: 3_000 })
    await using producer = await startProducer(server, { sendMsgTimeout: 30_000 })
    await sendTexts(producer, 'Wide', numbered('wide', 60))
    const first = await until('the first page is full', () =>
      pageAt('').then(found => found.rows.length === 50 && found)
    )
    const second = await pageAt(first.next!)
    assert.deepEqual([...first.rows, ...second.rows].map(({ preview }) => preview).toSorted(), numbered('wide', 60))
    const { brokerName, queueId } = first.rows[0]!
    const withoutNewest = await pageAt(JSON.stringify([[`${brokerName}:${queueId}`, 0]]))
    assert.ok(withoutNewest.rows.every(row => row.queueId !== queueId))
    await admin.topics.delete('Wide')
  })

  describeConsole('on our name server and broker', () => server.nameServerAddress)

  const search = (text: string) =>
    ask(`${page.url}/api/messages/search?${new URLSearchParams({ topic: 'Texts', text })}`)

  const previews = async (text: string) =>
    (JSON.parse((await search(text)).text) as SearchStep).rows.map(row => row.preview)

  describe('searches bodies', () => {
    before(async () => {
      await using producer = await startProducer(server)
      await sendTexts(producer, 'Texts', [`${'a'.repeat(4_000_000)}b`, `${'İ'.repeat(500)} ΟΔΟΣΗΜΑ (1+1)`])
      await until('they are found', async () => (await previews('ab')).length + (await previews('1+1')).length === 2)
    })

    it('for a text up to the limit that almost matches everywhere', async () => {
      assert.equal((await previews(`${'A'.repeat(249)}B`)).length, 1)
      assert.equal((await previews(`${'a'.repeat(124)}c${'a'.repeat(125)}`)).length, 0)
    })

    it('ignoring case in any script, and shows the text around the match', async () => {
      assert.match((await previews('οδος'))[0]!, /^…İ+ ΟΔΟΣΗΜΑ \(1\+1\)$/)
    })

    it('and refuses a longer text with the limit', async () => {
      const { status, text } = await search('a'.repeat(251))
      assert.equal(status, 400)
      assert.match(text, /has 251 characters; the limit is 250/)
    })
  })

  const priorities = async (topic: string) =>
    (JSON.parse((await ask(`${page.url}/api/topic?topic=${topic}`)).text) as TopicDetails).queues.map(
      ({ priority }) => priority
    )

  it('shows the priority of each queue of a priority topic', async () => {
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.apply({
      topics: { Urgent: { queues: 3, attributes: { 'message.type': 'PRIORITY' } }, Plain: { queues: 1 } }
    })
    assert.deepEqual([await priorities('Urgent'), await priorities('Plain')], [[0, 1, 2], [undefined]])
    await using shown = cli('topics', 'show', 'Urgent', '-n', server.nameServerAddress)
    await shown.exited()
    assert.match(shown.stdout, /^QUEUE +ID +PRIORITY .*\n\S+ +0 +0 .*\n\S+ +1 +1 /m)
  })

  it('does not claim that a consuming lite group has no members', async () => {
    await using own = await startServer()
    await using producer = await startProducer(own)
    await producer.send({ topic: 'Chats', liteTopic: 'one', body: 'x' })
    await using consumer = new LiteTopicConsumer({
      namesrvAddr: own.nameServerAddress,
      consumerGroup: 'agents',
      topic: 'Chats'
    })
    const received = new Promise(resolve => consumer.eachMessage(resolve))
    await consumer.start()
    await Promise.all([consumer.subscribe(['one']), received])
    const shown = await startConsole(own.nameServerAddress)
    try {
      const health = await until('the group was checked', async () => {
        const { rows } = JSON.parse((await ask(`${shown.url}/api/groups`)).text) as GroupPage
        return rows.find(({ group }) => group === 'agents')?.health
      })
      assert.equal(health.members, null)
    } finally {
      await shown.close()
    }
  })

  it('shows the groups of its last look while a broker does not answer', async () => {
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.groups.create('StillThere')
    const [{ brokerName } = { brokerName: '' }] = await admin.brokers.list()
    const all = knows([brokerName, server.brokerAddress])
    await using busy = await FakeServer.start(
      (request, socket) => void socket.write(reply(request, { code: SYSTEM_BUSY, remark: 'busy' }))
    )
    const withBusy = knows([brokerName, server.brokerAddress], ['busy', busy.address])
    let answer = all
    await using nameServer = await FakeServer.start((request, socket) => void socket.write(answer(request)))
    const half = await startConsole(nameServer.address)
    try {
      const look = async () => JSON.parse((await ask(`${half.url}/api/groups?search=still`)).text) as GroupPage
      await until('the first look is over', async () => (await look()).rows[0]?.state !== undefined)
      answer = withBusy
      const { rows, error } = await look()
      assert.deepEqual([rows[0]?.group, error?.includes('busy')], ['StillThere', true])
      await admin.groups.delete('StillThere')
    } finally {
      await half.close()
    }
  })

  describe('keeps others away', () => {
    const replay = `/api/dead-letters/replay?group=Nobody`

    it('that reach it by a name of their own', async () => {
      for (const host of ['evil.example', 'evil.example:80', 'localhost.evil.example', '127.0.0.1.evil.example']) {
        assert.equal((await ask(`${page.url}/`, { host })).status, 403, host)
        assert.equal((await ask(`${page.url}/api/topics`, { host })).status, 403, host)
      }
      for (const host of ['localhost', 'localhost:8080', '127.0.0.1']) {
        assert.equal((await ask(`${page.url}/`, { host })).status, 200, host)
      }
    })

    it('that ask from another page', async () => {
      for (const site of ['cross-site', 'same-site']) {
        const from = { 'sec-fetch-site': site }
        assert.equal((await ask(`${page.url}/api/topics`, { ...from, 'sec-fetch-mode': 'no-cors' })).status, 403)
        assert.equal((await ask(`${page.url}/`, { ...from, 'sec-fetch-mode': 'navigate' })).status, 200)
      }
    })

    it('that want to change something without its token, or from another origin', async () => {
      const token = await tokenOf(page)
      assert.match(token, /^\w{64}$/)
      const own = { origin: page.url, 'x-console-token': token }
      for (const headers of [{}, { ...own, 'x-console-token': 'x' }, { ...own, origin: 'http://evil.example' }]) {
        assert.equal((await ask(`${page.url}${replay}`, headers, 'POST')).status, 403)
      }
      assert.equal((await ask(`${page.url}${replay}`, own)).status, 405)
      assert.equal((await ask(`${page.url}${replay}`, own, 'POST')).text, '{"sent":0,"total":0}\n')
    })

    it('from changing anything at all, unless it was started for that', async () => {
      const readOnly = await startConsole(server.nameServerAddress)
      try {
        assert.match((await ask(`${readOnly.url}/`)).text, /name="token" content=""/)
        const headers = { origin: readOnly.url, 'x-console-token': '' }
        for (const path of [replay, '/api/messages/publish?topic=T', '/api/offsets/reset?group=G&topic=T&to=end']) {
          const { status, text } = await ask(`${readOnly.url}${path}`, headers, 'POST')
          assert.equal(status, 403)
          assert.match(text, /read-only: start it with --console-write/)
        }
      } finally {
        await readOnly.close()
      }
    })

    it('with a policy that runs the script of the page alone', async () => {
      const [one, other] = [await ask(`${page.url}/`), await ask(`${page.url}/`)]
      const policy = String(one.headers['content-security-policy'])
      const nonce = /script-src 'nonce-([^']+)';/.exec(policy)?.[1]
      assert.ok(nonce && one.text.includes(`<script nonce="${nonce}">`))
      assert.match(policy, /^default-src 'none';.*frame-ancestors 'none'.*require-trusted-types-for 'script'/)
      assert.notEqual(policy, other.headers['content-security-policy'])
      assert.equal(one.headers['x-content-type-options'], 'nosniff')
    })
  })

  it('answers within a second for 10,000 topics and 1,000 groups', async () => {
    using directory = new TemporaryDirectory()
    writeManyNames(directory.path, 10_000, 1_000)
    const large = await startServer({ dataDir: directory.path })
    const shown = await startConsole(large.nameServerAddress)
    try {
      const lists = { topics: 10_000, groups: 1_000, 'topics?search=99&from=50': 280, brokers: undefined }
      for (const [path, total] of Object.entries(lists)) {
        // Once is enough: other tests have this machine too.
        await until(`${path} is answered within a second`, async () => {
          const [start, cpu] = [performance.now(), process.cpuUsage()]
          const { text } = await ask(`${shown.url}/api/${path}`)
          const { user, system } = process.cpuUsage(cpu)
          // Server and console are in this process, so its CPU time is what an idle machine would need.
          const took = Math.min(performance.now() - start, (user + system) / 1_000)
          assert.equal((JSON.parse(text) as { total?: number }).total, total, path)
          return took < 1_000
        })
      }
    } finally {
      await shown.close()
      await large.shutdown()
    }
  })

  it('is served by the command line, for a cluster or beside a broker', async () => {
    using directory = new TemporaryDirectory()
    const ports = ['--port', '0', '--name-server-port', '0', '--console-port', '0']
    await using beside = cli('broker', ...ports, '--data', directory.path)
    const { nameServer } = await beside.untilServing()
    await using alone = cli('console', '-n', nameServer, '--console-port', '0')
    await alone.untilServing()
    for (const { stdout } of [beside, alone]) {
      const url = /^ {2}console +(\S+)/m.exec(stdout)?.[1]
      const { text } = await ask(`${url}/api/brokers`)
      assert.match(text, /"runtime":\{"version"/)
    }
    assert.equal(await alone.interrupt(), 0)
    assert.equal(await beside.interrupt(), 0)
  })
})
