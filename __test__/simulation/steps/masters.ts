/** The steps of the mode `masters`. Each is one fault from its beginning to its end, while a service keeps sending. */
import * as fc from 'fast-check'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { SERVICE_TOPIC } from '../clients/service.js'
import { routesAreWhole } from '../oracle/masters.js'
import type { Link } from '../system/link.js'
import type { Machine } from '../system/machine.js'
import type { World } from '../world.js'
import { INDEX, pick, step } from './define.js'
import { type Fault, FaultRun } from './fault-run.js'
import { startBroker, stopBroker } from './recovery.js'
import { TOPIC_STEPS } from './topics.js'
import { answersNameAbsent } from './whole-answers.js'

const ARGS = fc.record({
  index: INDEX,
  clients: fc.constantFrom('same', 'same', 'new', 'polling'),
  absence: fc.constantFrom('short', 'short', 'short', 'short', 'medium', 'long'),
  newcomer: fc.constantFrom('nobody', 'producer', 'group')
})

function faultStep(weight: number, faultOf: (world: World, index: number) => Fault) {
  return step(weight, ARGS, async (world, { index, clients, ...circumstances }) => {
    const { service } = world
    await routesAreWhole(world)
    if (clients !== 'same') await service.stop()
    if (!service.isRunning) await service.start(clients === 'polling')
    await new FaultRun(world, faultOf(world, index), circumstances).run()
  })
}

function restartStep(stop: (world: World, machine: Machine) => Promise<unknown>) {
  return faultStep(2, (world, index) => {
    const away = pick(world.cluster.machines, index)!
    const end = async (): Promise<void> => {
      await answersNameAbsent(world, SERVICE_TOPIC, away.name)
      await startBroker(world, away)
      world.model.masterChanged()
    }
    return { away, leavesRoute: true, begin: () => stop(world, away), end }
  })
}

export const MASTERS_STEPS = {
  restartMaster: restartStep(stopBroker),

  killMaster: restartStep(({ wait }, machine) => {
    machine.markStopped()
    machine.link.cut()
    return wait.during('a kill', machine.process.request({ command: 'killBroker' }))
  }),

  /** It stays in the routes, as a frozen process does for two minutes. */
  hangMaster: faultStep(3, ({ cluster, masters }, index) => {
    const away = pick(cluster.machines, index)!
    const front = masters.apacheFronts.find(({ name }) => name === away.name)
    function end(): void {
      // Apache's broker goes on like that for two minutes, which is the rest of a run.
      if (front !== undefined) front.listsGhosts = true
      away.link.hang(false)
    }
    return { away, begin: () => away.link.hang(true), end }
  }),

  swallowSends: faultStep(2, ({ masters }, index) => {
    const front = pick(masters.apacheFronts, index)!
    const swallow = (swallows: boolean) => () => void (front.swallowsSends = swallows)
    return { deaf: front.name, begin: swallow(true), end: swallow(false) }
  }),

  /** Both name servers lack a master that works, as after their restart until Apache's broker registers again. */
  unlistMaster: faultStep(2, ({ admin, cluster, remoting, wait }, index) => {
    const { name: brokerName, link } = pick(cluster.machines, index)!
    const extFields = { brokerName, brokerAddr: link.address, clusterName: 'DefaultCluster', brokerId: '0' }
    const unregister = ({ address }: Link) =>
      remoting.invoke(address, { code: RequestCode.UNREGISTER_BROKER, extFields }, { timeoutMs: 10_000 })
    return {
      begin: () => wait.during('unregistering', Promise.all(cluster.nameServers.map(unregister))),
      // A change of its settings makes it register.
      end: () => wait.retry('a change', () => admin.brokers.updateConfig(link.address, { brokerPermission: '6' }))
    }
  }),

  /** At a moment when the master has stored a message, and its producer does not know that. */
  resetConnections: faultStep(2, ({ cluster, wait }, index) => ({
    reset: pick(cluster.machines, index)!.name,
    async begin() {
      const { link } = pick(cluster.machines, index)!
      await wait.during('the next send', link.holdSendResponses())
      for (const connection of link.connections()) connection.reset()
      link.passSendResponses()
    }
  })),

  /** It is not away, so its own keys have to keep flowing too. */
  busyMaster: faultStep(4, ({ masters }, index) => {
    const front = pick(masters.apacheFronts, index)!
    return { begin: () => void (front.isBusy = true), end: () => void (front.isBusy = false) }
  }),

  readOnlyMaster: faultStep(2, ({ admin, cluster, wait }, index) => {
    const { address } = pick(cluster.machines, index)!.link
    const permit = (brokerPermission: string) =>
      wait.retry('setting the permission', () => admin.brokers.updateConfig(address, { brokerPermission }))
    return { movesKeys: true, begin: () => permit('4'), end: () => permit('6') }
  }),

  resizeTopic: faultStep(2, (world, index) => {
    const args = { topic: SERVICE_TOPIC, queues: pick([1, 2, 4] as const, index)!, remove: false }
    return { movesKeys: true, begin: () => TOPIC_STEPS.resize.run(world, args) }
  }),

  restartNameServer: faultStep(2, ({ masters }, index) => {
    const link = pick(masters.nameServers, index)!
    return { begin: () => masters.killNameServer(link), end: () => masters.startNameServer(link) }
  }),

  hangEitherNameServer: faultStep(2, ({ cluster }, index) => {
    const link = pick(cluster.nameServers, index)!
    return { begin: () => link.hang(true), end: () => link.hang(false) }
  })
}
