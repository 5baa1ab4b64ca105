import { describe } from 'node:test'
import { storeFilesMatrix } from '../interop/helpers/store-files.js'

describe('a store directory of small files', { concurrency: 2 }, () => storeFilesMatrix('rest'))
