/** The URL of backups in a bucket. */

/** A key has at most 1,024 bytes on S3 and 850 on Tencent's COS, and our names need their share. */
const MAX_PREFIX_BYTES = 400
/** Wider than today's rule of AWS, because old buckets and other servers have capitals and underscores. */
const BUCKET = /^[a-z\d][\w.-]{1,253}[a-z\d]$/i

export interface Location {
  readonly bucket: string
  /** Empty, or ends with `/`. */
  readonly prefix: string
}

/** The errors do not repeat the URL, because it may be one that holds a password. */
function invalid(reason: string): Error {
  return new Error(`the location must have the form s3://bucket/prefix, but ${reason}`)
}

/** Takes the prefix as it is written, without decoding `%`, as AWS's own tools do. */
export function parseLocation(url: string): Location {
  const path = /^s3:\/\/(.*?)\/?$/is.exec(url)?.[1]
  if (path === undefined) throw invalid('it does not start with s3://')
  const [bucket = '', ...folders] = path.split('/')
  if (bucket === '') throw invalid('it names no bucket')
  if (/[:@]/.test(bucket) || /[?#]/.test(path))
    throw invalid(
      'it has credentials, a port or options; set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL_S3 instead'
    )
  if (!BUCKET.test(bucket)) throw invalid("a bucket's name has 3 to 255 letters, digits, dots and hyphens")
  if (folders.some(folder => /^\.{0,2}$|[\p{Cc}\\]/u.test(folder)))
    throw invalid('a part of its prefix is empty, . or .., or has a backslash or a control character')
  const prefix = folders.map(folder => `${folder}/`).join('')
  if (Buffer.byteLength(prefix) > MAX_PREFIX_BYTES) throw invalid(`its prefix has more than ${MAX_PREFIX_BYTES} bytes`)
  return { bucket, prefix }
}
