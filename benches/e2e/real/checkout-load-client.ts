/**
 * The client of a built checkout as a load, with the requests "prepare" and "saturate" of load-client.ts. Arguments:
 * CHECKOUT NAME_SERVER.
 */
import { join } from 'node:path'
import { connectionOf } from '../connection.js'
import { startSender } from './producer.js'
import { serveSender } from './serve-sender.js'

const [root = '', nameServer = ''] = process.argv.slice(2)

void serveSender(request => startSender(connectionOf(nameServer), request, join(root, 'dist')))
