/** The flags of `consume --post`. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { AUTO, isMediaType } from '../http/push/media-type.js'
import type { Pusher } from '../http/push/pusher.js'
import { timeLimit, whole } from './arguments.js'
import { noEffect } from './ignored-words.js'

export interface PostFlags {
  readonly post?: string
  readonly namespace?: string
  readonly count?: number
  readonly contentType?: string
  readonly postConcurrency: number
  /** In milliseconds, as is the back-off. */
  readonly postTimeout: number
  readonly postBackoff: number
  readonly postAttempts?: number
}

const SECRET = 'ROCKETMQ_WEBHOOK_SECRET'
const NEW_SECRET = `make one with: export ${SECRET}="whsec_$(openssl rand -base64 32)"`

/** Adds `--post` and its flags to `consume`. */
export function addPostOptions(command: Command): Command {
  const tuning = [
    new Option(
      '--content-type <type>',
      `media type of the calls, or ${AUTO} for each message's own (default: application/json for JSON, or else application/octet-stream)`
    ).argParser(contentTypeOf),
    new Option('--post-concurrency <n>', 'most calls at a time').default(10).argParser(whole(1, 1_000)),
    new Option('--post-timeout <duration>', 'time limit of a call').default(30_000, '30s').argParser(timeLimit),
    new Option('--post-attempts <n>', "calls before a dead letter (default: the group's, usually 17)").argParser(
      whole(1, 1_000_000)
    ),
    new Option('--post-backoff <duration>', 'delay of the first retry, which doubles up to 2h')
      .default(10_000, '10s')
      .argParser(timeLimit)
  ]
  // It has no parser, because Commander would echo an invalid URL with its secrets.
  const post = new Option('--post <url>', `post each message there instead, signed with ${SECRET}`)
  for (const option of [post, ...tuning]) command.addOption(option.helpGroup('Push to a URL:'))
  const tuningFlags = tuning.map(({ long }) => long!)
  noEffect(command, tuningFlags, 'without --post', (flags: PostFlags) => !posts(flags))
  noEffect(command, ['--json'], 'with --post', posts)
  // In a hook, because that of --namespace replaces the value and its source.
  return command.hook('preAction', () => {
    if (posts(command.opts()) && command.getOptionValueSource('group') === 'default')
      throw new Error('--post needs a consumer group of its own: name one with -g')
  })
}

function contentTypeOf(text: string): string {
  if (text === AUTO || isMediaType(text)) return text
  throw new InvalidArgumentError(`It must be ${AUTO}, or a media type such as application/json.`)
}

function posts({ post }: PostFlags): boolean {
  return post !== undefined
}

/** Undefined without `--post`. @throws Error if the URL or a secret is invalid, and quotes neither */
export async function pusherOf(flags: PostFlags, env: NodeJS.ProcessEnv): Promise<Pusher | undefined> {
  if (flags.post === undefined) return undefined
  const url = URL.canParse(flags.post) ? new URL(flags.post) : undefined
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:')
    throw new Error('--post must be a URL that starts with https:// or http://')
  const keys = await signingKeys(env)
  const { Pusher } = await import('../http/push/pusher.js')
  const { postConcurrency: concurrency, postTimeout: timeoutMs, postAttempts: attempts, postBackoff: backoffMs } = flags
  const { count = Infinity, contentType } = flags
  const namespace = flags.namespace || undefined
  const { routeTo } = await import('../http/push/route.js')
  const route = await routeTo(url, env)
  return new Pusher({ url, route, keys, contentType, concurrency, timeoutMs, attempts, backoffMs, count, namespace })
}

async function signingKeys(env: NodeJS.ProcessEnv): Promise<Buffer[]> {
  const { MIN_SECRET_BYTES, keyOf } = await import('../http/push/signature.js')
  const secrets = env[SECRET]?.match(/[^\s,]+/g) ?? []
  if (secrets.length === 0) throw new Error(`--post signs its requests with a secret in ${SECRET}; ${NEW_SECRET}`)
  return secrets.map((secret, index) => {
    const key = keyOf(secret)
    if (key !== undefined) return key
    const rule = `whsec_ and at least ${MIN_SECRET_BYTES} bytes in base64`
    throw new Error(`secret ${index + 1} in ${SECRET} must be ${rule}; ${NEW_SECRET}`)
  })
}
