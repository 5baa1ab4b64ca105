import { ConfigError, toError } from '../errors.js'
import type { NativeTls } from '../native.js'
import { type Pem, readAgain } from './pem.js'
import { type TlsInput, type TlsSettings, nativeTlsOf, revealTls, revealTlsInput } from './tls-settings.js'

/**
 * The TLS settings that a client uses now. Its files are compared by content before each new connection. That costs
 * less than the handshake, needs no timer, and also notices the symbolic links that Kubernetes and certbot swap.
 */
export class TlsRenewal {
  /** Whether a certificate or key is in a file, and can therefore change. */
  readonly hasFiles: boolean
  #input: TlsInput
  #current: NativeTls
  /** Why the files could not be used at the last check. */
  #failure: string | undefined

  constructor(settings: TlsSettings) {
    this.#input = revealTlsInput(settings)
    this.#current = revealTls(settings)
    this.hasFiles = pemsOf(this.#input).some(({ path }) => path !== undefined)
  }

  /** The last settings that could be loaded. */
  get current(): NativeTls {
    return this.#current
  }

  /**
   * Passes changed files to `load`. If they are invalid or `load` throws, the previous settings stay.
   *
   * @returns the error to report; none if the last check failed in the same way
   */
  check(load: (tls: NativeTls) => void): ConfigError | undefined {
    try {
      this.#renew(load)
      this.#failure = undefined
      return undefined
    } catch (error) {
      const { message } = toError(error)
      if (message === this.#failure) return undefined
      this.#failure = message
      return new ConfigError(`${message}; the previous certificates stay in use`, { cause: error })
    }
  }

  #renew(load: (tls: NativeTls) => void): void {
    const { ca, own } = this.#input
    const input = {
      ...this.#input,
      ca: ca?.map(readAgain),
      own: own && { cert: readAgain(own.cert), key: readAgain(own.key) }
    }
    const before = pemsOf(this.#input)
    if (pemsOf(input).every(({ text }, index) => text === before[index]!.text)) return
    const renewed = nativeTlsOf(input)
    load(renewed)
    this.#input = input
    this.#current = renewed
  }
}

function pemsOf({ ca = [], own }: TlsInput): readonly Pem[] {
  return own === undefined ? ca : [...ca, own.cert, own.key]
}
