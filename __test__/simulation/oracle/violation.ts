/** What the oracle checks. */
const RULES = {
  stored: 'an acknowledged message is stored on time, or reported as dropped',
  unstored: 'a failed send is stored only if its error has mayBeStored',
  routed: 'the topic of an acknowledged message has a route at the name servers that respond',
  once: 'a message is stored at most once, and so is a deduplication id within its window',
  delivered: 'a stored message reaches each group, is a dead letter, or is reported as expired',
  kept: 'with default settings, a known group gets all that was sent while it was away',
  prompt: 'every queue with messages is read within a bound after a member has died or lost its connections',
  planned: 'a deployment or a planned stop in which nothing fails repeats no message',
  begun: 'a new group gets what is sent after it was declared or has subscribed, and only a job queue gets the history',
  intact: 'what arrives was sent, and is wanted',
  observed: 'hooks and tracing see one end for each start of a send, and what a hook adds is stored',
  flush: 'flush() resolves only after all earlier sends have ended',
  aborted: 'a signal aborts only its own sends',
  early: 'nothing arrives early',
  late: "nothing is served after a purge, or after its topic's own retention",
  cancelled: 'nothing arrives after a recall, a rollback or a deletion',
  invisible: 'a popped message stays away while it is invisible, and after its ack',
  limit: 'no pop takes a group beyond its limit of messages in flight, or its rate',
  order: 'order holds where it is promised',
  carried: 'a link that carries bytes fails no stream or list',
  home: 'an ordering key keeps its queue while a master or a replica group is away',
  divided: 'the members of a group come to give each queue one owner',
  undisturbed: "a master's trouble moves no queue of another master, and repeats none of its messages",
  held: 'a send for a master that is known to hang waits in the client',
  isolated: 'one sick server holds up only the messages that must go to it',
  lock: 'one orderly member consumes a queue at a time',
  offset: 'no stored offset passes an unfinished message',
  fenced: 'a member that has lost a queue does not move its offset back',
  commit: 'commits, seeks and resets do what they name',
  attempts: 'only a real failure uses up an attempt, or with POP a delivery',
  pause: 'a pause holds until resume()',
  lag: "reported lag equals the model's",
  status: "a message's status is what its group has done with it",
  scheduled: 'each due time of a schedule fires once, or is counted as missed, and no other time fires',
  confirmed: 'a confirmed change holds after a failover',
  whole: 'an answer of Admin covers all masters, and so does a deletion that has ended',
  shared: 'all replica groups come to have the same topics and consumer groups',
  replicas: 'healthy replicas come to have the same log, queue offsets, topics and groups',
  healthy: 'a producer is healthy again after the faults, without a send',
  available: 'the system works again after a disturbance'
}

export type Rule = keyof typeof RULES

export class Violation extends Error {
  constructor(
    readonly rule: Rule,
    detail: string
  ) {
    super(`violated: ${RULES[rule]}\n${detail}`)
  }
}
