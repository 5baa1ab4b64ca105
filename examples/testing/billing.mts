/** A service that charges orders: the subject of the tests beside this file. */
import { PushConsumer } from 'rocketmq-native'

/** Creates the consumer. An order whose charge fails is retried later. */
export function createBilling(namesrvAddr: string, charge: (order: string) => Promise<void>): PushConsumer {
  const billing = new PushConsumer({
    namesrvAddr,
    consumerGroup: 'billing',
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET'
  })
  billing.subscribe('Orders')
  billing.eachMessage(async message => charge(message.body.toString()))
  return billing
}
