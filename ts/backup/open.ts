/** Opens the place that a user has named for backups. */
import { Cipher, type KeySource } from './cipher.js'
import { DirectoryStorage } from './directory-storage.js'
import { Repository } from './repository.js'
import { S3Storage } from './s3/storage.js'
import { Signatures, type UnsignedRule } from './signatures.js'

/** The keys of encrypted backups, and what to do with a snapshot that they have not signed. */
export interface Encryption extends KeySource {
  readonly unsigned: UnsignedRule
}

/**
 * @param location a directory, or `s3://bucket/prefix`
 * @param onNotice gets a line for the user about the lock of a bucket, or about unsigned snapshots
 */
export async function openRepository(
  location: string,
  key: Encryption | undefined,
  onNotice: (text: string) => void
): Promise<Repository> {
  const cipher = key === undefined ? undefined : await Cipher.open(key)
  const storage = location.startsWith('s3://')
    ? await S3Storage.open(location, onNotice)
    : new DirectoryStorage(location)
  return new Repository(storage, cipher, cipher && new Signatures(storage, cipher, key?.unsigned, onNotice))
}
