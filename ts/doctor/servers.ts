import type { Admin } from '../admin/admin.js'
import { timeOfRuntime } from '../client/queue-queries.js'
import { type RuntimeInfo, brokerProblems, sendObstacle } from '../admin/servers/runtime-info.js'
import { ProxyAddressError } from '../admin/servers/name-servers.js'
import { BrokerError, NotSupportedError, toError } from '../errors.js'
import { ResponseCode } from '../remoting/request-code.js'
import type { BrokerData } from '../route/topic-route-data.js'
import { MASTER_ID, PermName } from '../route/topic-route-data.js'
import { span } from '../format.js'
import { isError } from '../realm.js'
import { backlogsOf, diskOf } from './disk.js'
import type { Finding } from './finding.js'
import { fault, ok, warning } from './finding.js'
import { isLoopback } from '../exposure.js'
import { outsideAddresses } from './outside.js'
import { unequalProtection } from './protection.js'
import { backupOf, certificateOf, mixedVersions, unequalSettings, versionOf } from './upkeep.js'

/** Delayed messages follow the broker's clock, which is known only to the second. */
const CLOCK_SKEW_MS = 3_000
const CHECK_CREDENTIALS = 'set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY to those of an administrator'
const CHECK_TLS = 'if it uses TLS, check the --tls options'

/** A broker's runtime information and settings, or the errors. */
interface Examined {
  readonly brokerName: string
  readonly address: string
  readonly runtime: RuntimeInfo | Error
  readonly config: Readonly<Record<string, string>> | Error
  /** The local times between which it responded. */
  readonly period: readonly [fromMs: number, toMs: number]
}

/** Checks that the name servers respond and list the same brokers. */
export async function examineNameServers(
  admin: Admin
): Promise<{ findings: Finding[]; brokers: readonly BrokerData[]; isProxy: boolean }> {
  const views = [...(await admin.nameServers.brokers())]
  const findings: Finding[] = []
  const known = new Map<string, BrokerData>()
  for (const [address, view] of views) {
    if (view instanceof ProxyAddressError) {
      findings.push(
        warning(
          `${address} is a proxy: clients can use it, but brokers and lag cannot be examined through it`,
          'for these checks, run doctor against the name server behind it'
        )
      )
    } else if (view instanceof BrokerError) {
      const advice = view.responseCode === ResponseCode.SYSTEM_ERROR ? 'check its log' : CHECK_CREDENTIALS
      findings.push(fault(`name server ${address} refuses the request: ${view.message}`, advice))
    } else if (view instanceof NotSupportedError) {
      findings.push(
        fault(
          `${address} is a broker, not a name server`,
          'use the address of the name server; its port is 9876 by default'
        )
      )
    } else if (isError(view)) {
      findings.push(
        fault(
          `name server ${address} does not respond: ${view.message}`,
          `check that it is running and that its port is reachable from here; ${CHECK_TLS}`
        )
      )
    } else {
      findings.push(ok(`name server ${address} responds and lists ${names(view) || 'no brokers'}`))
      for (const broker of view) known.set(broker.brokerName, broker)
    }
  }
  const responding = views.filter((each): each is [string, readonly BrokerData[]] => !isError(each[1]))
  for (const [address, view] of responding) {
    const missing = [...known.keys()].filter(name => !view.some(({ brokerName }) => brokerName === name))
    if (missing.length === 0) continue
    const advice = `list all name servers in namesrvAddr of ${missing.join(', ')}`
    findings.push(
      warning(`name server ${address} does not list ${missing.join(', ')}, although another name server does`, advice)
    )
  }
  if (responding.length > 0 && known.size === 0) {
    findings.push(
      fault('no broker is registered', 'start one, and check that its namesrvAddr lists these name servers')
    )
  }
  return {
    findings,
    brokers: [...known.values()],
    isProxy: views.some(([, view]) => view instanceof ProxyAddressError)
  }
}

function names(brokers: readonly BrokerData[]): string {
  return brokers.map(({ brokerName }) => brokerName).join(', ')
}

/** Checks that every broker is reachable from here and healthy. */
export async function examineBrokers(admin: Admin, brokers: readonly BrokerData[]): Promise<Finding[]> {
  const machines = brokers.flatMap(({ brokerName, brokerAddrs }) =>
    [...brokerAddrs.values()].map(address => ({ brokerName, address }))
  )
  const examined = await Promise.all(machines.map(machine => examine(admin, machine)))
  const isElected = (name: string): boolean =>
    examined.some(
      ({ brokerName, config }) => brokerName === name && !isError(config) && config['enableControllerMode'] === 'true'
    )
  const findings = brokers
    .filter(({ brokerAddrs }) => !brokerAddrs.has(MASTER_ID))
    .map(({ brokerName }) =>
      fault(
        `broker ${brokerName} has no master, so it accepts no writes`,
        isElected(brokerName)
          ? 'an election needs a majority of the controllers, and an eligible replica'
          : 'start its master'
      )
    )
  const responding = examined.flatMap(({ address, runtime }) => (isError(runtime) ? [] : [{ address, runtime }]))
  const configured = examined.flatMap(({ address, config }) => (isError(config) ? [] : [{ address, config }]))
  const ofMasters = brokers.flatMap(({ brokerName, brokerAddrs }) => {
    const master = responding.find(({ address }) => address === brokerAddrs.get(MASTER_ID))
    if (master === undefined) return []
    const who = `broker ${brokerName}`
    return [...backlogsOf(who, master.runtime), ...backupOf(who, master.runtime)]
  })
  return [
    ...findings,
    ...examined.flatMap(each => judge(each, admin.requests.instance.config.tunnel)),
    ...mixedVersions(responding),
    ...outsideAddresses(responding),
    ...unequalProtection(responding),
    ...unequalSettings(configured),
    ...ofMasters
  ]
}

async function examine(admin: Admin, machine: { brokerName: string; address: string }): Promise<Examined> {
  const fromMs = Date.now()
  const [runtime, config] = await Promise.all([
    admin.brokers.runtime(machine.address).catch(toError),
    admin.brokers.config(machine.address).catch(toError)
  ])
  return { ...machine, runtime, config, period: [fromMs, Date.now()] }
}

function judge({ brokerName, address, runtime, config, period }: Examined, usesTunnel: boolean): Finding[] {
  const who = `broker ${brokerName} (${address})`
  if (runtime instanceof BrokerError) {
    return [fault(`${who} refuses to report its state: ${runtime.message}`, CHECK_CREDENTIALS)]
  }
  if (isError(runtime) && usesTunnel) {
    const advice =
      'check that it is running, that all entries have --allow-tunnels, and that the nodes have credentials'
    return [fault(`${who} cannot be reached through the tunnel: ${runtime.message}`, advice)]
  }
  if (isError(runtime)) {
    const advice = isLoopback(address)
      ? 'it registered an address that only its own machine can reach: set brokerIP1 in broker.conf, or --advertise; if this is its machine, check that it is running'
      : 'check that it is running and that its port is reachable from here; if clients need another address, set brokerIP1 in broker.conf, or --advertise'
    return [fault(`${who} cannot be reached from here: ${runtime.message}`, `${advice}; ${CHECK_TLS}`)]
  }
  const settings = isError(config) ? {} : config
  const { stalled, dropped, removed, ignored, blocked, damaged, repaired } = brokerProblems(runtime)
  return [
    ok(`${who} responds, version ${versionOf(runtime)}`),
    ...certificateOf(who, runtime),
    ...clockOf(who, runtime, period),
    ...(isError(config) ? [warning(`the settings of ${who} are unknown: ${config.message}`, CHECK_CREDENTIALS)] : []),
    ...(stalled === undefined
      ? []
      : [
          fault(
            `${who} ${stalled}`,
            'fix the cause; delayed messages, retries, transactions or retention wait until then'
          )
        ]),
    ...(dropped === undefined
      ? []
      : [warning(`${who} ${dropped}`, 'its log names the topics; send these messages again if they are still needed')]),
    ...(removed === undefined ? [] : [warning(`${who} ${removed}`, 'its log names the topics and the causes')]),
    ...(ignored === undefined
      ? []
      : [
          warning(
            `${who} ${ignored}`,
            'rocketmq-native topics update <topic> --retention <duration>, or remove the attribute'
          )
        ]),
    ...(blocked === undefined ? [] : [fault(`${who} ${blocked}`, 'rocketmq-native schedules list names all causes')]),
    ...(damaged === undefined
      ? []
      : [
          fault(`${who} ${damaged}`, 'start the replicas that are down, or send the messages again that its log names')
        ]),
    ...(repaired === undefined ? [] : [warning(`${who} ${repaired}`, 'check its disk and memory')]),
    ...(runtime.diskProblem === undefined
      ? []
      : [
          warning(
            `${who} ${runtime.diskProblem}`,
            'check its disk; until then it is the master only if no other replica can be'
          )
        ]),
    ...sendsOf(who, runtime, settings),
    ...diskOf(who, runtime, settings),
    ...permissionOf(who, brokerName, settings),
    ...exposureOf(who, address, runtime, settings)
  ]
}

function sendsOf(who: string, runtime: RuntimeInfo, config: Readonly<Record<string, string>>): Finding[] {
  const obstacle = sendObstacle(runtime)
  if (obstacle === undefined) {
    const isWritable = (Number(config['brokerPermission'] ?? PermName.WRITE) & PermName.WRITE) !== 0
    return runtime.brokerId === '0' && runtime.sendObstacle === '' && isWritable ? [ok(`${who} accepts sends`)] : []
  }
  const advice = obstacle.isDisk
    ? 'free space or repair the disk; after a failed flush, restart the broker'
    : 'start or reconnect its slaves, and a majority of the controllers if it has any'
  return [fault(`${who} ${obstacle.text}`, advice)]
}

/** Our replicas compare their clocks. Otherwise a broker does not report its time, only its start time and uptime. */
function clockOf(
  who: string,
  { bootTimestamp, runtime, clockErrorSeconds, clocksDisagree }: RuntimeInfo,
  [fromMs, toMs]: Examined['period']
): Finding[] {
  if (clocksDisagree === 'true') {
    return [
      fault(
        `the clocks of ${who} and another replica disagree, and neither has a majority`,
        'synchronize them with NTP, or start another replica; until then sends and reads go on, but delayed messages, retries, schedules and expiry wait'
      )
    ]
  }
  const errorMs = Number(clockErrorSeconds ?? 0) * 1_000
  if (errorMs !== 0) {
    const side = errorMs > 0 ? 'ahead of' : 'behind'
    return [
      fault(
        `the clock of ${who} is ${span(Math.abs(errorMs))} ${side} the time of its replicas`,
        'synchronize it with NTP; until then the broker keeps their time, and is the master only if no other replica can be'
      )
    ]
  }
  const theirsMs = timeOfRuntime({ bootTimestamp, runtime })
  if (theirsMs === undefined) return []
  const skewMs = theirsMs - Math.min(Math.max(theirsMs, fromMs), toMs)
  if (Math.abs(skewMs) <= CLOCK_SKEW_MS) return []
  const what = `the clock of ${who} is ${span(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} that of this machine`
  return [warning(what, "synchronize both with NTP: timer messages are delivered by the broker's clock")]
}

function permissionOf(
  who: string,
  name: string,
  { brokerPermission = '6' }: Readonly<Record<string, string>>
): Finding[] {
  const perm = Number(brokerPermission)
  const missing = [
    ...((perm & PermName.WRITE) === 0 ? ['writable'] : []),
    ...((perm & PermName.READ) === 0 ? ['readable'] : [])
  ]
  if (missing.length === 0) return []
  return [
    fault(
      `${who} is not ${missing.join(' or ')} (brokerPermission=${perm})`,
      `rocketmq-native config --broker ${name} --set brokerPermission=6`
    )
  ]
}

/** Our broker reports where it listens. Apache's is judged by its settings, and by the address that it registered. */
function exposureOf(
  who: string,
  address: string,
  runtime: RuntimeInfo,
  config: Readonly<Record<string, string>>
): Finding[] {
  const {
    bindAddress = config['bindAddress'] ?? address,
    tlsMode = config['tlsMode'],
    brokerVersionDesc = ''
  } = runtime
  const { authenticationEnabled = config['authenticationEnabled'] } = runtime
  if (isLoopback(bindAddress)) return []
  const reachable = `${who} is reachable from the network (it listens on ${bindAddress})`
  // Later versions still list `aclEnable` if it is in their file, but ignore it.
  const hasAcl1 = config['aclEnable'] === 'true' && brokerVersionDesc < 'V5_3_3'
  if (authenticationEnabled === 'true' || hasAcl1) {
    if (tlsMode === undefined || tlsMode === 'enforcing') return []
    return [
      warning(
        `${reachable} without TLS: messages can be read and signed requests replayed`,
        'set its TLS mode to enforcing'
      )
    ]
  }
  // Settings that could not be read have a finding of their own.
  if (authenticationEnabled === undefined && Object.keys(config).length === 0) return []
  return [
    warning(
      `${reachable} without authentication: anyone can read and delete everything`,
      runtime.bindAddress === undefined
        ? 'set authenticationEnabled and authorizationEnabled (aclEnable on 4.x), or listen on 127.0.0.1'
        : 'replace --allow-unsecured with --secure, or on all nodes of a cluster with --secrets; or listen on 127.0.0.1'
    )
  ]
}
