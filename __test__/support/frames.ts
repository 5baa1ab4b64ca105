/** Splits a stream into remoting frames. A chunk may hold a part of a frame, or several frames. */
import type { Socket } from 'node:net'
import { type NativeFrame, decodeFrame } from '../../ts/native.js'

type FrameListener = (frame: NativeFrame, bytes: Buffer) => void

/** Calls the listener for each frame that arrives on the socket. */
export function onFrames(socket: Socket, listener: FrameListener): void {
  socket.on('data', frameReader(listener))
}

/** Takes the chunks of a stream, and calls the listener for each whole frame. */
export function frameReader(listener: FrameListener): (chunk: Buffer) => void {
  let buffer = Buffer.alloc(0)
  return chunk => {
    buffer = Buffer.concat([buffer, chunk])
    while (buffer.length >= 4 && buffer.length >= buffer.readInt32BE(0) + 4) {
      const bytes = buffer.subarray(0, buffer.readInt32BE(0) + 4)
      buffer = buffer.subarray(bytes.length)
      listener(decodeFrame(bytes), bytes)
    }
  }
}
