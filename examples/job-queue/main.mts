/** A job queue: typed jobs with priorities, retries, a worker thread, limits and a schedule. The argument is the number of users. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Admin, Producer, PushConsumer, startServer } from 'rocketmq-native'
import { threadHandler } from 'rocketmq-native/threads'
import { z } from 'zod'

const users = Number(process.argv[2] ?? 2)
const User = z.object({ id: z.number() })

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

await using admin = new Admin({ namesrvAddr })
await admin.start()
// Every instance may do this at its start.
await admin.apply({
  topics: { Jobs: { queues: 4, attributes: { 'message.type': 'PRIORITY' } } },
  groups: { workers: { maxInFlight: 8, rateLimit: 100 } }, // for all worker processes together
  schedules: { cleanup: { everyMs: 1_000, catchUp: 'all', message: { topic: 'Jobs', tags: 'cleanup', body: '{}' } } }
})

// A real worker runs until it gets a signal. This one stops at the first cleanup after the last job.
const open = new Set(Array.from({ length: users }, (_, at) => [`email-${at + 1}`, `avatar-${at + 1}`]).flat())
let stop = (): void => undefined
const stopped = new Promise<void>(resolve => (stop = resolve))
function finish(job: { keys?: string | undefined }): void {
  if (open.delete(job.keys ?? '')) console.log(`${job.keys}: done`)
}

// The timeout outlasts a failover. `await using` stops the worker first, so its jobs could use this producer too.
await using queue = new Producer({ namesrvAddr, producerGroup: 'site', serializer: User, sendMsgTimeout: 30_000 })
await queue.start()

await using worker = new PushConsumer({
  namesrvAddr,
  consumerGroup: 'workers',
  consumeMode: 'POP',
  consumeThreadMax: 8,
  consumeTimeoutMs: 10_000,
  invisibleTimeMs: 5_000, // how soon the jobs of a crashed worker run again
  retry: { attempts: 5, backoff: attempt => 200 * attempt },
  onError: (error, doing, job) =>
    job ? console.log(`${job.keys}: attempt ${job.attempt}: ${error.message}`) : console.error(`${doing}: ${error}`)
})
const drawAvatar = threadHandler(new URL('./avatar.mjs', import.meta.url), { threads: 2 })
worker.subscribe('Jobs', {
  email: {
    schema: User,
    async handler(job, { timeoutSignal }) {
      await sleep(20, undefined, { signal: timeoutSignal }) // stands in for your mail provider
      if (job.value.id === 1 && job.reconsumeTimes === 0) throw new Error('the mail server is busy')
      finish(job)
    }
  },
  async avatar(job, context) {
    await drawAvatar(job, context)
    finish(job)
  },
  cleanup: () => void (open.size === 0 && stop())
})
await worker.start()

// The id makes it safe to add a job again.
for (let id = 1; id <= users; id++) {
  for (const [tags, priority] of [
    ['email', 3],
    ['avatar', 1]
  ] as const) {
    const keys = `${tags}-${id}`
    await queue.send({ topic: 'Jobs', tags, priority, keys, deduplicationId: keys, body: { id } })
  }
}

await stopped
await admin.schedules.delete('cleanup')
const [job] = await admin.messages.status('Jobs', { key: 'email-1' }, { group: 'workers' })
console.log(`email-1 is ${job?.state} after ${job?.attempts} attempts`)
