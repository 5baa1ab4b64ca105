/** Requests prices from a service and waits for its replies. */
import { Producer, PushConsumer, TimeoutError, createReplyMessage, startServer } from 'rocketmq-native'

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

// The service. It can run anywhere, and several times: each request goes to one of its processes.
const prices: Readonly<Record<string, string>> = { tea: '3.20', coffee: '4.10' }
await using replier = new Producer({ namesrvAddr, producerGroup: 'prices' })
await replier.start()
await using service = new PushConsumer({ namesrvAddr, consumerGroup: 'prices' })
service.subscribe('PriceRequests')
service.eachMessage(async request => {
  const price = prices[request.body.toString()] ?? 'not for sale'
  // The requester may have timed out. The reply is then rejected, and a retry would not help.
  await replier.send(createReplyMessage(request, price)).catch((error: Error) => console.error(error.message))
})
await service.start()

// The requester.
await using shop = new Producer({ namesrvAddr, producerGroup: 'shop' })
await shop.start()
for (const item of ['tea', 'coffee', 'gold']) {
  try {
    const reply = await shop.request({ topic: 'PriceRequests', body: item }, { timeoutMs: 5_000 })
    console.log(`${item}: ${reply.body.toString()}`)
  } catch (error) {
    if (!(error instanceof TimeoutError)) throw error
    console.error(`${item}: ${error.message}`) // nobody replied in time; asking again is up to you
  }
}
