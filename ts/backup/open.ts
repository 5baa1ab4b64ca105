/** Opens the place that a user has named for backups. */
import { Cipher, type KeySource } from './cipher.js'
import { DirectoryStorage } from './directory-storage.js'
import { Repository } from './repository.js'

/** @param location a directory, or `s3://bucket/prefix` */
export async function openRepository(location: string, key: KeySource | undefined): Promise<Repository> {
  const cipher = key === undefined ? undefined : await Cipher.open(key)
  return new Repository(new DirectoryStorage(location), cipher)
}
