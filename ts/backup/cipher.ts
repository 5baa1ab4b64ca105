/** Encryption in the format of age (https://age-encryption.org/v1), so that `age -d` opens every file too. */
import { createHmac } from 'node:crypto'
import type * as Age from 'age-encryption' with { 'resolution-mode': 'import' }
import { noteGarbage } from './garbage.js'

const HEADER = Buffer.from('age-encryption.org/v1\n')
const KEY_PREFIX = 'AGE-SECRET-KEY-'

/** The text with the keys, and where it is from, for errors. */
export interface KeySource {
  readonly text: string
  readonly origin: string
}

/** Whether these first bytes of a file are those of an encrypted one. */
export function isEncrypted(start: Buffer): boolean {
  return start.subarray(0, HEADER.length).equals(HEADER)
}

/** A new random key. */
export async function generateKey(): Promise<string> {
  return (await loadAge()).generateX25519Identity()
}

/** Encrypts with the first key, and decrypts with any, so that a key can be replaced. */
export class Cipher {
  private constructor(
    private readonly encrypter: Age.Encrypter,
    private readonly decrypter: Age.Decrypter,
    private readonly keys: readonly string[],
    readonly origin: string
  ) {}

  /** @throws Error unless every line is a key, a comment or empty. It never quotes one. */
  static async open({ text, origin }: KeySource): Promise<Cipher> {
    const lines = text.split(/[\r\n]+/).map(line => line.trim())
    const keys = lines.filter(line => line !== '' && !line.startsWith('#'))
    const invalid = `${origin} must have a key that starts with ${KEY_PREFIX}; "rocketmq-native backup-key" makes one`
    const [firstKey] = keys
    if (firstKey === undefined || !keys.every(key => key.startsWith(KEY_PREFIX))) throw new Error(invalid)
    const age = await loadAge()
    const encrypter = new age.Encrypter()
    const decrypter = new age.Decrypter()
    try {
      for (const key of keys) decrypter.addIdentity(key)
      encrypter.addRecipient(await age.identityToRecipient(firstKey))
    } catch {
      // The library's error quotes the key, so it is not passed on.
      throw new Error(`a key in ${origin} is incomplete or mistyped; copy it again`)
    }
    return new Cipher(encrypter, decrypter, keys, origin)
  }

  /** Decrypts only what has the key that encrypts. */
  withoutFormerKeys(): Promise<Cipher> {
    return Cipher.open({ text: this.keys[0]!, origin: this.origin })
  }

  /** For each key, a hash in hexadecimal digits that tells nothing about the bytes to anybody without that key. */
  hashes(bytes: Buffer): string[] {
    return this.keys.map(key => createHmac('sha256', key).update(bytes).digest('hex'))
  }

  async encrypt(parts: readonly Buffer[]): Promise<Buffer[]> {
    const encrypted: Buffer[] = []
    for await (const chunk of await this.encrypter.encrypt(streamOf(parts.values()))) encrypted.push(bufferOf(chunk))
    return encrypted
  }

  /** It yields only authenticated bytes, and leaves `chunks` open if it fails. */
  async *decrypt(chunks: AsyncIterator<Buffer> | Iterator<Buffer>): AsyncGenerator<Buffer, void, void> {
    for await (const chunk of await this.decrypter.decrypt(streamOf(chunks))) yield bufferOf(chunk)
  }
}

function streamOf(chunks: AsyncIterator<Buffer> | Iterator<Buffer>): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async pull(controller) {
      const next = await chunks.next()
      if (next.done === true) controller.close()
      else controller.enqueue(next.value)
    }
  })
}

/** Each chunk leaves its input as garbage, which would otherwise double the memory of a command. */
function bufferOf(bytes: Uint8Array): Buffer {
  noteGarbage(bytes.length)
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

async function loadAge(): Promise<typeof Age> {
  try {
    return await import('age-encryption')
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw cause
    const remedy = 'run "npm install age-encryption" where rocketmq-native is installed, with -g if that is global'
    throw new Error(`encrypted backups need the package age-encryption; ${remedy}`, { cause })
  }
}
