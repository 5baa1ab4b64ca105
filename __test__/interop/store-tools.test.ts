import { describe } from 'node:test'
import { storeToolsMatrix } from './helpers/store-tools.js'

describe("the store commands on a directory of Apache's", { concurrency: 2 }, () => storeToolsMatrix('sample'))
