const NAME_SERVER_OPTION = 'the option namesrvAddr'

/**
 * How an error of the clients names an option, and how the command line has to. Each is a whole phrase,
 * because a user's file may be called `tls.key`, and a topic `tunnel`.
 */
const FLAG_TERMS: Readonly<Record<string, string>> = {
  [NAME_SERVER_OPTION]: 'the option --name-server',
  'set the option credentials': 'set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY',
  'credentials.secretKey': 'ROCKETMQ_SECRET_KEY',
  'set the option tunnel': 'add --tunnel',
  'option tls': 'option --tls',
  'option tls.ca': 'option --tls-ca',
  'option tls.cert': 'option --tls-cert',
  'option tls.key': 'option --tls-key',
  'option tls.servername': 'option --tls-server-name',
  'options tls.cert and tls.key': 'options --tls-cert and --tls-key',
  'certificate in tls.cert': 'certificate in --tls-cert',
  'certificate of tls.cert': 'certificate of --tls-cert',
  'tls.passphrase': 'ROCKETMQ_TLS_PASSPHRASE',
  'needs allowDeletions': 'needs --allow-deletions',
  'set onlyGroup: false': 'pass --to-topic',
  'set force: true': 'pass --force',
  'name one of them': 'name one with --cluster'
}
/** Its command depends on what exists already, so it is no fixed phrase. */
const UPDATE_METHOD = /(?<= already has a (topic|group) \S+; use )update\(\)/

const escaped = (phrase: string): string => phrase.replaceAll('.', String.raw`\.`)
/** A phrase does not match the beginning of a longer name. */
const ANY_PHRASE = new RegExp(String.raw`(?:${Object.keys(FLAG_TERMS).map(escaped).join('|')})(?!\.?\w)`, 'g')

/** @param nameServerSource where the name servers came from, unless that is their flag */
export function withFlagTerms(text: string, nameServerSource: string | undefined): string {
  return text.replace(UPDATE_METHOD, '$1s update').replaceAll(ANY_PHRASE, phrase => {
    if (phrase === NAME_SERVER_OPTION && nameServerSource !== undefined) return nameServerSource
    return FLAG_TERMS[phrase]!
  })
}
