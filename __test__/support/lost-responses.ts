/** Loses the responses to chosen requests, which the server gets and carries out. */
import type { NativeFrame } from '../../ts/native.js'
import { RequestCode } from '../../ts/remoting/request-code.js'
import { frameReader } from './frames.js'
import type { Connection } from './tcp-proxy.js'

const RESPONSE_FLAG = 1

/** Whether a request asks for the retry of a message that has failed. */
export function isFailure({ code, extFields }: NativeFrame): boolean {
  return code === RequestCode.CONSUMER_SEND_MSG_BACK || extFields['failed'] === 'true'
}

/** Call it before any byte has passed. It leaves a compressed connection alone. `onLost` gets each loss. */
export function loseResponses(
  { up, down }: Connection,
  isChosen: (request: NativeFrame) => boolean,
  onLost?: () => void
): void {
  const chosen = new Set<number>()
  const passUp = up.onBytes
  const passDown = down.onBytes
  const readRequests = frameReader(frame => {
    if ((frame.flag & RESPONSE_FLAG) === 0 && isChosen(frame)) chosen.add(frame.opaque)
  })
  const readResponses = frameReader((frame, bytes) => {
    if ((frame.flag & RESPONSE_FLAG) !== 0 && chosen.delete(frame.opaque)) onLost?.()
    else passDown(bytes)
  })
  let isCompressed: boolean | undefined
  up.onBytes = bytes => {
    isCompressed ??= bytes.includes('"compression":"lz4"')
    if (!isCompressed) readRequests(bytes)
    passUp(bytes)
  }
  down.onBytes = bytes => (isCompressed ? passDown(bytes) : readResponses(bytes))
}
