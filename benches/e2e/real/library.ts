/** Loads our package from a directory that it was compiled into, so that one load can drive any version of it. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type * as index from '../../../ts/index.js'
import type * as telemetry from '../../../ts/telemetry/opentelemetry.js'

export type Client = typeof index

/** The one that the other benchmarks import. */
export const OWN_LIBRARY = join(__dirname, '..', '..', '..', 'ts')

const load = createRequire(__filename)

export const loadClient = (library: string): Client => load(join(library, 'index.js'))
export const loadTelemetry = (library: string): typeof telemetry => load(join(library, 'telemetry', 'opentelemetry.js'))
