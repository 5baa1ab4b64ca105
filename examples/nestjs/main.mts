import { setTimeout } from 'node:timers/promises'
import { NestFactory } from '@nestjs/core'
import { startServer } from 'rocketmq-native'
import { lastValueFrom } from 'rxjs'
import { RocketMQClient } from './rocketmq-client.mts'
import { RocketMQServer } from './rocketmq-server.mts'
import { ShopController, ShopModule } from './shop.mts'

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

const app = await NestFactory.createMicroservice(ShopModule, {
  strategy: new RocketMQServer({ namesrvAddr, consumerGroup: 'shop' }),
  logger: ['warn', 'error']
})
await app.listen()

// In an application, register it as a provider: { provide: 'SHOP', useFactory: () => new RocketMQClient(...) }
const client = new RocketMQClient({ namesrvAddr, producerGroup: 'customers' })
console.log(`tea: ${await lastValueFrom(client.send<number>('Prices', 'tea'))}`)
await lastValueFrom(client.send('Prices', 'gold')).catch((error: Error) => console.log(error.message))
await lastValueFrom(client.emit('Parcels', 'tea'))

while (app.get(ShopController).parcels.length === 0) await setTimeout(10)
await client.close()
await app.close()
