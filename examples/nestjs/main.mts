import { setTimeout } from 'node:timers/promises'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { startServer } from 'rocketmq-native'
import { RocketMQClient, RocketMQModule, RocketMQServer } from 'rocketmq-native/nestjs'
import { lastValueFrom } from 'rxjs'
import { ShopController } from './shop.mts'

// Clients use the cluster in NAMESRV_ADDR. Without it the example starts its own server.
await using server = process.env['NAMESRV_ADDR'] ? undefined : await startServer()
const namesrvAddr = server?.nameServerAddress

@Module({
  imports: [RocketMQModule.forRoot({ namesrvAddr, producerGroup: 'customers' })],
  controllers: [ShopController]
})
class AppModule {}

const app = await NestFactory.createMicroservice(AppModule, {
  strategy: new RocketMQServer({ namesrvAddr, consumerGroup: 'shop' }),
  logger: ['warn', 'error']
})
await app.listen()

// A provider or a controller gets the client through its constructor.
const client = app.get(RocketMQClient)
console.log(`tea: ${await lastValueFrom(client.send<number>('price.get', 'tea'))}`)
await lastValueFrom(client.send('price.get', 'gold')).catch((error: Error) => console.log(error.message))
await lastValueFrom(client.emit('order.created', 'tea'))

while (app.get(ShopController).parcels.length === 0) await setTimeout(10)
await app.close()
