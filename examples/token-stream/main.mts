/** Starts the web server, and plays a model that writes its answer token by token. With --browser you are the reader. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Producer, startServer } from 'rocketmq-native'

const ANSWER = 'Each chat has its own ordered stream, and the browser remembers its place in it.'
const inBrowser = process.argv.includes('--browser')

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress ?? process.env['NAMESRV_ADDR']

const web = spawn(process.execPath, [...process.execArgv, fileURLToPath(new URL('web.mts', import.meta.url))], {
  env: { ...process.env, NAMESRV_ADDR: namesrvAddr },
  stdio: ['ignore', 'pipe', 'inherit']
})
try {
  const origin = String(await once(web.stdout, 'data')).trim()
  const chat = crypto.randomUUID()
  if (inBrowser) console.log(`Open ${origin}/?chat=${chat}, and end with Ctrl-C`)
  const events = await fetch(`${origin}/events?chat=${chat}`)

  await using model = new Producer({ namesrvAddr, producerGroup: 'model' })
  await model.start()
  for (const token of ANSWER.split(/(?= )/)) {
    await model.send({ topic: 'Chats', liteTopic: chat, body: token })
    if (inBrowser) await pause(1_000)
  }
  await model.send({ topic: 'Chats', liteTopic: chat, tags: 'done', body: 'end' })

  const tokens = [...(await events.text()).matchAll(/^event: message\ndata: (.*)$/gm)]
  console.log(tokens.map(([, data]) => JSON.parse(data!) as string).join(''))
  if (inBrowser) await once(process, 'SIGINT')
} finally {
  web.kill()
}
