/** The parameters of every method of `Admin`. The compiler demands each method, each parameter and each option. */
import type { Admin } from './admin.js'
import { EACH, type Signatures } from './arguments.js'

const CALL = { signal: 'signal' } as const
const IN_CLUSTER = { ...CALL, cluster: 'string' } as const
const WHERE = { ...IN_CLUSTER, brokers: 'names' } as const
const QUEUE_CHANGE = { ...WHERE, force: 'boolean' } as const
const PURGE = { ...CALL, before: 'other', includeWaiting: 'boolean', dryRun: 'boolean' } as const
const PERIOD = { ...CALL, begin: 'other', end: 'other' } as const
const LETTERS = { ...CALL, all: 'boolean', last: 'number' } as const
const REPLAY = { ...CALL, onlyGroup: 'boolean' } as const
const CONTROLLERS = { ...CALL, controllers: 'strings' } as const
const PEER_CHANGE = { ...CONTROLLERS, onProgress: 'function' } as const
/** A listed user, which has its name, may be passed back. */
const USER = { username: 'string', password: 'string', userType: 'string', userStatus: 'string' } as const
const DESCRIBE = { ...IN_CLUSTER, onWarning: 'function' } as const

export const OWN_SIGNATURES = {
  apply: [
    'other',
    {
      ...DESCRIBE,
      dryRun: 'boolean',
      allowDeletions: 'boolean',
      force: 'boolean',
      directory: 'string',
      onChange: 'function'
    }
  ],
  describe: [DESCRIBE]
} as const satisfies Signatures<Pick<Admin, 'apply' | 'describe'>>

type PartName = Exclude<
  keyof Admin,
  symbol | keyof typeof OWN_SIGNATURES | 'requests' | 'state' | 'status' | 'start' | 'shutdown'
>

export const SIGNATURES: { readonly [Name in PartName]: Signatures<Admin[Name]> } = {
  topics: {
    list: [{ ...IN_CLUSTER, all: 'boolean' }],
    route: ['string', CALL],
    wholeRoute: ['string', CALL],
    stats: ['string', WHERE],
    storage: ['string', CALL],
    config: ['string', 'string', CALL],
    configs: { yields: ['string', CALL] },
    create: ['string', 'object?', QUEUE_CHANGE],
    update: ['string', 'object', QUEUE_CHANGE],
    previewRetention: ['string', 'other', WHERE],
    putStatic: ['string', 'number', QUEUE_CHANGE],
    delete: ['string', IN_CLUSTER],
    purge: ['string', PURGE],
    groups: ['string', CALL],
    queueEntries: ['other', { ...CALL, from: 'other', count: 'number' }]
  },
  liteTopics: {
    list: ['string', { ...CALL, prefix: 'string', after: 'string', group: 'string', byLag: 'boolean', max: 'number' }],
    get: ['string', 'string', CALL],
    readRange: { yields: ['string', 'object', CALL] }
  },
  groups: {
    list: [{ ...WHERE, all: 'boolean' }],
    configs: { yields: ['string', CALL] },
    config: ['string', 'string', CALL],
    create: ['string', 'object?', WHERE],
    update: ['string', 'object', WHERE],
    delete: ['string', { ...WHERE, offsets: 'boolean' }],
    members: ['string', CALL],
    lag: ['string', { ...WHERE, topic: 'string' }],
    delayedRetries: ['string', { ...CALL, topic: 'string' }],
    blocking: ['string', CALL],
    topics: ['string', CALL],
    subscription: ['string', 'string', CALL],
    timeSpans: ['string', 'string', CALL],
    readable: ['string', 'string', 'boolean?', WHERE],
    setConsumeMode: ['string', 'string', 'string', { ...WHERE, popShareQueueNum: 'number' }]
  },
  offsets: {
    max: ['other', CALL],
    min: ['other', CALL],
    search: ['other', 'other', CALL],
    earliestStoreTime: ['other', CALL],
    reset: ['string', 'string', 'other', CALL],
    previewReset: ['string', 'string', 'other', CALL],
    resetEffect: ['string', 'string', 'other', CALL],
    set: ['string', 'other', 'other', CALL],
    clone: ['string', 'string', 'string', { ...CALL, offline: 'boolean' }],
    ofMembers: ['string', 'string', { ...CALL, clientId: 'string' }]
  },
  messages: {
    find: ['other', 'string', CALL],
    findByKey: ['other', 'string', { ...PERIOD, max: 'number' }],
    readByKey: { yields: ['other', 'string', PERIOD] },
    read: { yields: ['other', PERIOD] },
    readRange: { yields: ['other', 'other', 'other', CALL] },
    status: ['other', 'other', { ...CALL, group: 'string', max: 'number' }],
    track: ['message', CALL],
    consumeDirectly: ['message', 'string', 'string', CALL],
    giveUp: ['message', 'string', CALL],
    publish: ['object', CALL],
    resend: ['message', { ...CALL, topic: 'string' }],
    nextTimers: ['string', { ...CALL, max: 'number', search: 'string', key: 'string', after: 'string' }],
    recall: ['message', CALL],
    deadLetters: { yields: ['string', LETTERS] },
    countDeadLetters: ['string', { ...CALL, all: 'boolean' }],
    deadLetterReasons: ['string', LETTERS],
    discardDeadLetters: ['string', PURGE],
    replayOne: ['message', 'string', REPLAY],
    replay: [
      'string',
      { ...REPLAY, all: 'boolean', filter: 'function', letters: 'array', onSent: 'function', onProgress: 'function' }
    ],
    resumeCheck: ['string', 'string', CALL]
  },
  schedules: {
    set: ['string', 'object', IN_CLUSTER],
    get: ['string', IN_CLUSTER],
    list: [IN_CLUSTER],
    pause: ['string', IN_CLUSTER],
    resume: ['string', IN_CLUSTER],
    delete: ['string', { ...IN_CLUSTER, force: 'boolean' }]
  },
  brokers: {
    list: [CALL],
    absent: [CALL],
    retire: ['string', CALL],
    runtime: ['string', CALL],
    config: ['string', CALL],
    configSources: ['string', CALL],
    updateConfig: ['string', 'object', CALL],
    stats: ['string', 'string', 'string', CALL],
    groupLags: ['string', { ...CALL, orderly: 'boolean' }],
    timers: ['string', CALL],
    haStatus: ['string', CALL],
    setWritable: ['string', 'boolean', CALL],
    cleanExpiredConsumeQueues: [WHERE],
    cleanUnusedTopics: [WHERE],
    deleteExpiredCommitLogs: [WHERE]
  },
  replicas: {
    leader: [CONTROLLERS],
    controllers: [CONTROLLERS],
    readiness: ['string', CALL],
    drain: ['string', { ...CALL, timeoutMs: 'number', onProgress: 'function' }],
    cancelDrain: ['string', CALL],
    list: [CONTROLLERS],
    unregistered: [CONTROLLERS],
    get: ['string', CONTROLLERS],
    lag: [CALL],
    handOver: ['string', { ...CONTROLLERS, to: 'other' }],
    balance: [CONTROLLERS],
    remove: ['string', 'number', CONTROLLERS],
    groups: ['strings', CONTROLLERS]
  },
  peers: {
    list: [CONTROLLERS],
    add: ['strings', PEER_CHANGE],
    remove: ['string', PEER_CHANGE],
    move: ['string', 'string', PEER_CHANGE],
    wait: [PEER_CHANGE],
    previewRecovery: ['string', CALL],
    recover: ['object', { ...CALL, onProgress: 'function' }]
  },
  nameServers: {
    brokers: [CALL],
    config: [CALL],
    updateConfig: ['object', CALL],
    value: ['string', 'string', CALL],
    values: ['string', CALL],
    setValue: ['string', 'string', 'string', CALL],
    deleteValue: ['string', 'string', CALL]
  },
  clients: {
    consumer: ['string', 'string', { ...CALL, jstack: 'boolean' }],
    producers: ['string', 'string', CALL],
    allProducers: ['string', CALL]
  },
  access: {
    createUser: ['string', USER, WHERE],
    updateUser: ['string', USER, WHERE],
    deleteUser: ['string', WHERE],
    users: [{ ...WHERE, filter: 'string' }],
    hasPassword: ['string', 'string', WHERE],
    allow: [
      'string',
      { [EACH]: { resource: 'string', actions: 'strings', decision: 'string', sourceIps: 'strings' } },
      WHERE
    ],
    revoke: ['string', { ...WHERE, resource: 'string', onlyDefaults: 'boolean' }],
    rules: [{ ...WHERE, subject: 'string', resource: 'string' }],
    outdatedBrokers: [WHERE]
  },
  quotas: {
    set: ['object', 'object', WHERE],
    delete: ['object', WHERE],
    list: [WHERE],
    usage: [WHERE]
  },
  cluster: {
    updateSettings: ['object', { ...IN_CLUSTER, broker: 'string' }],
    settings: [IN_CLUSTER],
    differences: [IN_CLUSTER],
    choose: ['string', 'string', IN_CLUSTER]
  }
}
