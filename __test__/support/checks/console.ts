/** What the page of the console gets, the same of Apache's servers and of ours. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { after, before, describe, it } from 'node:test'
import { Console } from '../../../ts/console/console.js'
import type {
  DeadLetterRow,
  DelayedPage,
  GroupDetails,
  GroupPage,
  MessageDetails,
  MessagePage,
  MessageRow,
  Page,
  TopicDetails,
  TopicRow
} from '../../../ts/console/types.js'
import { Admin, type Producer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../background-errors.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../clients/clients.js'
import { until } from '../until.js'

const ORDERS = 'ConsoleOrders'
const GROUP = 'ConsoleGroup'

/** What the console answered. */
export interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, unknown>>
  readonly text: string
}

/** A request with headers that `fetch` does not let through. */
export function ask(url: string, headers: Record<string, string> = {}, method = 'GET'): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { method, headers }, response => {
      let text = ''
      response.setEncoding('utf8').on('data', (part: string) => (text += part))
      response.on('end', () => resolve({ status: response.statusCode!, headers: response.headers, text }))
    })
    sent.on('error', reject).end()
  })
}

/** What the page may change something with. */
export async function tokenOf({ url }: Console): Promise<string> {
  return /name="token" content="(\w*)"/.exec((await ask(`${url}/`)).text)?.[1] ?? ''
}

/** A console for this name server, on a free port. */
export function startConsole(nameServer: string, write = false): Promise<Console> {
  const admin = new Admin({ namesrvAddr: nameServer })
  return Console.start(admin, { host: '127.0.0.1', port: 0, write })
}

/** Defines the tests. `nameServer` is called when they start. */
export function describeConsole(name: string, nameServer: () => string): void {
  describe(name, () => {
    let server: { readonly nameServerAddress: string }
    let producer: Producer
    let page: Console
    const get = async <T>(path: string): Promise<T> => {
      const { status, text } = await ask(`${page.url}${path}`)
      assert.equal(status, 200, text)
      return JSON.parse(text) as T
    }

    before(async () => {
      server = { nameServerAddress: nameServer() }
      producer = await startProducer(server)
      await sendTexts(producer, ORDERS, numbered('order', 120))
      page = await startConsole(nameServer(), true)
    })

    after(async () => {
      await page.close()
      await producer.shutdown()
    })

    it('shows topics by name, with how full they are', async () => {
      const stats = await until('all messages are in their queues', async () => {
        const { rows } = await get<Page<TopicRow>>('/api/topics?search=consoleord')
        const [row] = rows
        return row?.topic === ORDERS && 'messages' in row.stats && row.stats.messages === 120 && row.stats
      })
      assert.equal(stats.queues, 4)
      assert.deepEqual(await get('/api/topics?search=nothing'), { total: 0, rows: [] })
    })

    it('shows messages, the newest first, and page after page each older one once', async () => {
      const found: MessageRow[] = []
      let cursor: string | undefined = ''
      while (cursor !== undefined) {
        const { rows, next }: MessagePage = await get(
          `/api/messages?topic=${ORDERS}&cursor=${encodeURIComponent(cursor)}`
        )
        assert.ok(rows.length <= 50)
        found.push(...rows)
        cursor = next
      }
      assert.deepEqual(found.map(({ preview }) => preview).toSorted(), numbered('order', 120))
      const times = found.map(({ storeTimestamp }) => storeTimestamp)
      assert.deepEqual(
        times,
        times.toSorted((a, b) => b - a)
      )
    })

    it('shows messages before a time, by key and by id', async () => {
      const earlier = Date.now()
      const { msgId } = await until('the clock has moved', () => Date.now() > earlier).then(() =>
        producer.send({ topic: 'ConsoleFound', body: '{"n":9007199254740993}', keys: 'one two', tags: 'new' })
      )
      await producer.send({ topic: 'ConsoleFound', body: 'other' })
      const find = (query: string) => get<MessagePage>(`/api/messages?topic=ConsoleFound&${query}`)
      const found = await until('the key is indexed', async () => (await find('key=two')).rows[0])
      assert.deepEqual([found.msgId, found.tags, found.keys], [msgId, 'new', 'one two'])
      assert.deepEqual((await find(`id=${msgId}`)).rows, [found])
      assert.deepEqual((await find(`key=two&before=${earlier}`)).rows, [])
      assert.deepEqual((await find(`before=${earlier}`)).rows, [])
      const all = async () => (await find(`before=${Date.now() + 60_000}`)).rows.length === 2
      await until('both are in their queues', all)

      const { brokerName, queueId, queueOffset } = found
      const place = `topic=ConsoleFound&brokerName=${brokerName}&queueId=${queueId}&queueOffset=${queueOffset}`
      const { body, properties } = await get<MessageDetails>(`/api/message?${place}`)
      assert.deepEqual(body, { kind: 'JSON', text: '{\n  "n": 9007199254740993\n}', isCut: false })
      assert.ok(properties.some(([property, value]) => property === 'TAGS' && value === 'new'))
    })

    it('shows groups with their lag, members and topics', async () => {
      await using consumer = await TestConsumer.start(server, { topic: ORDERS, consumerGroup: GROUP })
      await consumer.untilReceived(120)
      const group = await get<GroupDetails>(`/api/group?group=${GROUP}`)
      assert.deepEqual(
        group.members.rows.map(({ clientId }) => clientId),
        [consumer.consumer.clientId]
      )
      assert.ok(group.state.lag! <= 120)
      assert.deepEqual((await get<TopicDetails>(`/api/topic?topic=${ORDERS}`)).groups, [GROUP])
      const groups = await get<GroupPage>('/api/groups?search=console')
      assert.deepEqual(
        groups.rows.map(row => row.group),
        [GROUP]
      )
    })

    it('shows what is delayed, and until when', async () => {
      const sentAt = Date.now()
      await producer.send({ topic: 'ConsoleLater', body: 'level', delayTimeLevel: 9 })
      await producer.send({ topic: 'ConsoleLater', body: 'timer', deliverTimeMs: sentAt + 60_000 })
      const { rows, counts, errors } = await until('both wait', async () => {
        const found = await get<DelayedPage>('/api/delayed?search=later')
        return found.rows.length === 2 && found.counts.length === 2 && found
      })
      assert.deepEqual(errors, [])
      assert.deepEqual(
        rows.map(({ preview, target }) => [preview, target]),
        [
          ['timer', 'ConsoleLater'],
          ['level', 'ConsoleLater']
        ]
      )
      const seconds = rows.map(({ due }) => Math.round((due - sentAt) / 10_000) * 10)
      assert.deepEqual(seconds, [60, 300])
      assert.deepEqual(counts.map(({ what, count }) => `${what}: ${count}`).toSorted(), ['5m: 1', 'ConsoleLater: 1'])
    })

    it('cancels a timer message if its broker recalls messages', async () => {
      await producer.send({ topic: 'ConsoleCancelled', body: 'timer', delayMs: 60_000 })
      const path = '/api/delayed?search=cancelled'
      const list = async () => (await get<DelayedPage>(path)).rows
      const { canCancel, topic, brokerName, queueId, queueOffset } = await until(
        'it waits',
        async () => (await list())[0]
      )
      const position = new URLSearchParams({ topic, brokerName, queueId: `${queueId}`, queueOffset: `${queueOffset}` })
      const { text } = await ask(
        `${page.url}/api/delayed/cancel?${position}`,
        { 'x-console-token': await tokenOf(page) },
        'POST'
      )
      assert.equal(!text.includes('"error"'), canCancel, text)
      await until('the list agrees', async () => (await list()).length === (canCancel ? 0 : 1))
    })

    it('shows why it cannot answer', async () => {
      const failures = [
        ['/api/topic?topic=Nowhere', 404, /topic Nowhere does not exist/],
        ['/api/topic', 400, /topic is missing/],
        ['/api/topics?from=-1', 400, /from must be a whole number/],
        [`/api/messages?topic=${ORDERS}&cursor=x`, 400, /cursor must be/],
        ['/api/nothing', 404, /has no \/api\/nothing/]
      ] as const
      for (const [path, status, message] of failures) {
        const answer = await ask(`${page.url}${path}`)
        assert.equal(answer.status, status, path)
        assert.match((JSON.parse(answer.text) as { error: string }).error, message)
      }
    })

    it('sends dead letters back to the group that gave them up', async () => {
      const [group, topic] = ['ConsoleDead', 'ConsoleRefused']
      let isRefused = true
      await using consumer = await TestConsumer.start(server, {
        topic,
        consumerGroup: group,
        maxReconsumeTimes: 0,
        listener: () => {
          if (isRefused) throw new Error('refused')
        },
        onError: allow(LISTENER_FAILURE)
      })
      await sendTexts(producer, topic, ['a', 'b', 'c'])
      const dead = await until('all are dead letters', async () => {
        const { rows } = await get<Page<DeadLetterRow>>('/api/dead-letters')
        return rows.find(({ count }) => 'waiting' in count && count.waiting === 3)
      })
      assert.equal(dead.group, group)
      const { rows } = await get<MessagePage>(`/api/messages?topic=${encodeURIComponent(`%DLQ%${group}`)}`)
      assert.deepEqual(rows.map(({ preview, origin }) => `${origin} ${preview}`).toSorted(), [
        `${topic} a`,
        `${topic} b`,
        `${topic} c`
      ])

      isRefused = false
      const headers = { origin: page.url, 'x-console-token': await tokenOf(page) }
      const { text } = await ask(`${page.url}/api/dead-letters/replay?group=${group}&onlyGroup=true`, headers, 'POST')
      assert.match(text, /\{"sent":3,"total":3\}\n$/)
      await consumer.untilReceived(3)
      assert.deepEqual(consumer.bodies, ['a', 'b', 'c'])
    })
  })
}
