import { Controller } from '@nestjs/common'
import { EventPattern, MessagePattern, Payload, RpcException } from '@nestjs/microservices'

const prices: Readonly<Record<string, number>> = { tea: 3.2, coffee: 4.1 }

@Controller()
export class ShopController {
  readonly parcels: string[] = []

  /** Handles the messages of the topic `order` with the tag `created`. One that fails is retried later. */
  @EventPattern('order.created')
  pack(@Payload() item: string): void {
    this.parcels.push(item)
    console.log(`a parcel with ${item}`)
  }

  /** Replies to the requests in the topic `price` with the tag `get`. */
  @MessagePattern('price.get')
  price(@Payload() item: string): number {
    const price = prices[item]
    if (price === undefined) throw new RpcException(`${item} is not for sale`)
    return price
  }
}
