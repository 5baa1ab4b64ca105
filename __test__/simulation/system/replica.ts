import { decodeFrame } from '../../../ts/index.js'
import { Link } from './link.js'
import { Machine } from './machine.js'
import type { ServerEvent } from './server-process.js'

export const CONTROLLER = 'controller'
const EXCHANGE_BROKER_HA_INFO = 906
const NOTIFY_BROKER_ROLE_CHANGED = 1008
const PREPARE_HAND_OVER = 21_021

export interface Network {
  isCut(from: string, to: string): boolean
  /** The name of the machine that has this replica id, if that is known. */
  nameOf(id: number): string | undefined
}

/** A machine of a replica group. All that it exchanges with the other replicas and the controller passes through links. */
export class Replica extends Machine {
  readonly replicationLink: Link
  /** Its own way to the controller and the first name server. */
  readonly controllerLink: Link
  /** As the controller last reported it. */
  id: number | undefined

  constructor(name: string, onEvent: (source: string, event: ServerEvent) => void, { isCut, nameOf }: Network) {
    super(name, onEvent, new Link({ server: name, isCut, clientOf: request => senderOf(request, nameOf) }))
    // A slave's handshake ends with its id.
    const clientOf = (handshake: Buffer) => nameOf(handshake.readInt32BE(handshake.length - 4))
    this.replicationLink = new Link({ server: name, isCut, clientOf })
    this.controllerLink = new Link({ server: CONTROLLER, isCut, clientOf: () => name })
  }

  override markStopped(): void {
    super.markStopped()
    this.replicationLink.refuse()
  }
}

/** Servers use the same port as clients, but begin with requests of their own. */
function senderOf(bytes: Buffer, nameOf: Network['nameOf']): string | undefined {
  const length = 4 + bytes.readInt32BE()
  if (length > bytes.length) return 'client'
  const { code, extFields } = decodeFrame(bytes.subarray(0, length))
  if (code === EXCHANGE_BROKER_HA_INFO) return nameOf(Number(extFields['brokerId']))
  return code === NOTIFY_BROKER_ROLE_CHANGED || code === PREPARE_HAND_OVER ? CONTROLLER : 'client'
}
