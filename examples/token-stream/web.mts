/** A web server without state: it streams the lite topic of a chat, from where the browser left off. */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { InvalidArgumentError, follow } from 'rocketmq-native'

const PAGE = `<!doctype html><meta charset="utf-8"><title>Token stream</title><p id="answer"></p>
<script>
  const events = new EventSource('/events' + location.search)
  events.onmessage = ({ data }) => document.getElementById('answer').append(JSON.parse(data))
  events.addEventListener('done', () => {
    events.close()
    document.title = 'Done'
  })
</script>`

async function stream(chat: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const closed = new AbortController()
  const { signal } = closed
  response.on('close', () => closed.abort())
  // A real server checks here that the user may read this chat. The name servers come from NAMESRV_ADDR.
  const tokens = follow({ topic: 'Chats', liteTopic: chat, from: request.headers['last-event-id'], signal })
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' }).write('retry: 250\n\n')
  for await (const { cursor, tags, body } of tokens) {
    // JSON keeps a token's line breaks and leading space.
    const data = JSON.stringify(body.toString())
    const event = tags === 'done' ? 'done' : 'message'
    if (!response.write(`id: ${cursor}\nevent: ${event}\ndata: ${data}\n\n`)) await once(response, 'drain', { signal })
    if (event === 'done') break
  }
  response.end()
}

const server = createServer((request, response) => {
  const [path, query] = request.url!.split('?')
  if (path !== '/events') return void response.writeHead(200, { 'content-type': 'text/html' }).end(PAGE)
  stream(new URLSearchParams(query).get('chat') ?? '', request, response).catch((error: Error) => {
    if (error instanceof InvalidArgumentError) return void response.writeHead(400).end()
    if (error.name !== 'AbortError') console.error(error.message)
    response.destroy() // the browser connects again
  })
})
server.listen(Number(process.env['PORT'] ?? 0), '127.0.0.1', () => {
  console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
})
