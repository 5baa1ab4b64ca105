import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { Controller, Module } from '@nestjs/common'
import { EventPattern, Payload } from '@nestjs/microservices'
import { NestFactory } from '@nestjs/core'
import { startServer } from 'rocketmq-native'
import { RocketMQClient, RocketMQServer } from 'rocketmq-native/nestjs'
import { lastValueFrom } from 'rxjs'

const attempts: string[] = []

@Controller()
class FlakyController {
  @EventPattern('order.created')
  pack(@Payload() item: string): void {
    attempts.push(item)
    if (attempts.length === 1) throw new Error('not today')
  }
}

@Module({ controllers: [FlakyController] })
class FlakyModule {}

it('an event whose handler failed is redelivered', { timeout: 30_000 }, async () => {
  await using server = await startServer({ clock: 'virtual' })
  const namesrvAddr = server.nameServerAddress
  const strategy = new RocketMQServer({ namesrvAddr, consumerGroup: 'shop' })
  const app = await NestFactory.createMicroservice(FlakyModule, { strategy, logger: false })
  await app.listen()
  const client = new RocketMQClient({ namesrvAddr, producerGroup: 'customers' })
  await lastValueFrom(client.emit('order.created', 'tea'))
  while (attempts.length < 2) {
    server.clock.advance('1s')
    await setTimeout(5)
  }
  await client.close()
  await app.close()
  assert.deepEqual(attempts, ['tea', 'tea'])
})
